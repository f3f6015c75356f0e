"""The changes in a job's versions. The bodies have the shape of Nomad 1.11.3."""

from itertools import pairwise

import msgspec
import pytest

from telemetry.changes.versions import RawVersions, Scaling, Versions
from telemetry.jobs.offers import Offer

SECOND = 10**9
NOW = 9_000.0


def version(number, image="1", count=1, at=None, **fields):
    group = {"Name": "g", "Count": count, "Tasks": [{"Name": "t", "Config": {"image": image}}]}
    submitted = (1_000 + 100 * number if at is None else at) * SECOND
    job = {"ID": "api", "Namespace": "shop", "Type": "service", "TaskGroups": [group], "CreateIndex": 10}
    return job | {"Version": number, "JobModifyIndex": 10 + 10 * number, "SubmitTime": submitted} | fields


def diff_of(new, old):
    def fields(prefix, olds, news):
        names = sorted(olds.keys() | news.keys())
        return [
            {"Name": prefix.format(name), "Old": str(olds.get(name, "")), "New": str(news.get(name, ""))}
            for name in names
        ]

    configs = (job["TaskGroups"][0]["Tasks"][0]["Config"] for job in (old, new))
    task = {"Name": "t", "Type": "Edited", "Objects": [{"Name": "Config", "Fields": fields("{}", *configs)}]}
    meta = fields("Meta[{}]", old.get("Meta", {}), new.get("Meta", {}))
    return {"Fields": meta, "TaskGroups": [{"Name": "g", "Type": "Edited", "Tasks": [task]}]}


def found(*versions, events=(), known_index=0):
    newest_first = list(reversed(versions))
    diffs = [diff_of(*pair) for pair in pairwise(newest_first)]
    scaling = msgspec.convert({"TaskGroups": {"g": {"Events": list(events)}}}, Scaling)
    return list(Versions(RawVersions(newest_first, diffs)).changes(scaling, known_index, NOW))


def newest(*versions, **options):
    return found(*versions, **options)[0].change


@pytest.mark.parametrize(
    ("last", "text", "at"),
    [
        (version(2, "secret-3", 4), "Version 2 changed the image and the count from 1 to 4.", 1_200),
        (version(2, "1"), "Version 2 went back to version 0.", 1_200),
        (version(2, "1", at=1_000), "Nomad reverted it to version 0.", NOW),
        (version(2, "2", Stop=True), "Version 2 stopped it.", 1_200),
        (version(2, "2", Stop=True, at=1_100), "Version 2 stopped it.", NOW),
    ],
)
def test_a_version_is_named_without_its_values(last, text, at):
    change = newest(version(0), version(1, "2"), last)

    assert (text, at) == (change.description, change.at)


def test_a_scaling_has_its_message_and_not_the_author_of_the_last_release():
    meta = {"git_commit": "1a2b", "git_author": "Ann"}
    events = [
        {"CreateIndex": 12, "Count": 3, "Message": "an earlier one", "Time": SECOND},
        {"CreateIndex": 22, "Count": 3, "Message": "load is high,\ntoken=hunter2", "Time": 1_100 * SECOND},
    ]

    scaled, first = (
        each.change for each in found(version(0, Meta=meta), version(1, count=3, Meta=meta), events=events)
    )

    assert "Version 0 was submitted (commit 1a2b, by Ann)." == first.description
    assert scaled.description.startswith('Version 1 changed the count from 1 to 3 ("load is high, token=')
    assert "hunter2" not in scaled.description


def test_a_scaling_by_the_command_line_has_no_message():
    event = {"CreateIndex": 22, "Count": 3, "Message": "submitted using the Nomad CLI", "Time": 1_100 * SECOND}

    assert "" == newest(version(1, count=3), version(0), events=[event]).origin.message


def test_a_tag_gives_the_commit_and_the_author():
    tag = {"Name": "v2", "Description": "commit=1a2b, author=Bo Li"}

    versions = version(0), version(1, "2", VersionTag=tag), version(2, "2", count=2, VersionTag=tag)

    scaled, change, _ = (each.change for each in found(*versions))

    assert "Version 2 changed the count from 1 to 2." == scaled.description
    assert "Version 1 changed the image (commit 1a2b, by Bo Li, tag v2)." == change.description


def test_a_batch_job_that_is_submitted_for_each_run_changes_only_with_its_settings():
    runs = [version(number, image, Type="batch", Meta={"run": str(number)}) for number, image in enumerate("112")]

    assert ["Version 2 changed the image and the meta"] == [each.change.text for each in found(*runs)]


def test_a_known_version_is_not_dated_again_when_it_is_read_for_its_tag():
    versions = version(3), version(4, "2"), version(5, "1", at=1_300)

    assert [4] == [each.change.version for each in found(*versions, known_index=60)]


def test_a_stop_concerns_the_jobs_that_need_its_service():
    stopped = version(1, Stop=True)
    stopped["TaskGroups"][0]["Services"] = [{"Name": "orders", "Provider": "nomad"}]

    assert Offer("nomad", "shop", "orders") in found(version(0), stopped)[0].topics
