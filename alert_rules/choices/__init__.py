"""What an operator chooses about rules and notifications."""
