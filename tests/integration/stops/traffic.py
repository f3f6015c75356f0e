"""Sends real HTTP requests to the tasks. It asks neither Nomad nor Consul, not even for the addresses."""

from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import requests

CONNECT_SECONDS = 0.5
"""The kernel accepts a connection, so this can be short on a busy machine too."""
READ_SECONDS = 5


class Response(NamedTuple):
    allocation: str
    client: str
    url: str
    has_file: bool


class Traffic:
    def __init__(self, folder):
        self._folder = folder

    def folder_of(self, job):
        """Return the folder in which the job's tasks write their addresses."""
        return self._folder / "jobs" / job.namespace / job.name

    def responses(self, job):
        """Return a response for each copy that answers with status 200."""
        found = []
        for file in self.folder_of(job).glob("copy *"):
            _, allocation, client, address = file.name.split()
            try:
                response = requests.get(f"http://{address}/", timeout=(CONNECT_SECONDS, READ_SECONDS))
            except requests.RequestException:
                continue
            # Another task may have taken over the port.
            if response.ok and response.headers["Allocation"] == allocation:
                found.append(Response(allocation, client, response.url, has_file=response.text == "orders"))
        return found

    def clients(self, job):
        """Return the client of each copy that answers, sorted."""
        return sorted(response.client for response in self.responses(job))

    def answering(self, jobs):
        """Return the keys of the jobs that answer on any client."""
        with ThreadPoolExecutor(len(jobs)) as threads:
            responses = threads.map(self.responses, jobs)
            return {job.key for job, found in zip(jobs, responses, strict=True) if found}

    def store_file(self, job, client):
        """Make the copy on *client* write a file to its ephemeral disk."""
        [url] = [response.url for response in self.responses(job) if response.client == client]
        requests.put(url, timeout=READ_SECONDS).raise_for_status()
        assert self.has_file(job)

    def has_file(self, job):
        return any(response.has_file for response in self.responses(job))
