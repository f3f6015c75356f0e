"""Reads a job file, in HCL or JSON, into the job that Nomad's API takes."""
