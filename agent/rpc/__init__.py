"""The calls between agents: their methods and messages, and the gRPC client and server that carry them."""

import os

# gRPC reads this when it is imported. Its fork handlers restart its threads in the child, which often crashes before it
# can become a task. No child of the agent uses gRPC.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
