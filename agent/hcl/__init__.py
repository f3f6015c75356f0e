"""The HCL language: its lexer, parser, expressions and functions."""
