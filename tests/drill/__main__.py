"""Runs the drill: `python -m tests.drill --help`."""

from tests.drill.command import drill_command

if __name__ == "__main__":
    drill_command(prog_name="python -m tests.drill")
