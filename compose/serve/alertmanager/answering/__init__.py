"""A person's answers with Alertmanager.

An answer is a silence in Alertmanager, and is stored nowhere else. So either `serve` can take it, and a person can see
and end it there. `answers` adds such silences for the web pages, and each sender's `silencer` extends and lifts them.
"""
