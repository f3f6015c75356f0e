"""The calls between agents: their methods and messages, and the gRPC client and server that carry them."""
