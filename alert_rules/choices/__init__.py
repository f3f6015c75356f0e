"""The operator's settings for rules and notifications."""
