"""What both ways of sending share about a person's answers: acknowledgements, silences and the links that allow them."""
