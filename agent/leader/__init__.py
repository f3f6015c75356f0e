"""What only the leader does: it queues evaluations, applies plans, and watches heartbeats, deployments and drains."""
