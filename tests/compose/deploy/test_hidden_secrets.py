"""Other users cannot read a receiver's secret in the process list."""

import subprocess
import sys

from compose.install.deploy.choices import RECEIVER_OPTIONS


def test_every_option_of_a_receiver_is_hidden():
    options = [f"--{name}=s3cret" for name in ("notify", *(option.name for option in RECEIVER_OPTIONS))]
    script = "from telemetry.cli import process_list as p; p.hide_secrets(); print(open('/proc/self/cmdline').read())"

    listed = subprocess.check_output([sys.executable, "-c", script, *options], text=True)

    assert len(options) == listed.count("=******")
