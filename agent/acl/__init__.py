"""Access control: policies, what they allow, who a token is, and the rule of every remote procedure."""
