import pytest

from tests.drill.fault import Unable
from tests.drill.nomad import check_can, version_of


def program(folder, said):
    """Return a program that says *said* and nothing else."""
    path = folder / "nomad"
    path.write_text(f"#!/bin/sh\necho '{said}'\n")
    path.chmod(0o755)
    return path


@pytest.mark.parametrize(
    ("said", "version"),
    [("Nomad v1.11.3\nBuildDate 2026-03-11T12:31:11Z", "1.11.3"), ("Nomad v1.3.14 (fc19e70+CHANGES)", "1.3.14")],
)
def test_the_version_of_a_nomad_is_read(tmp_path, said, version):
    """The first line has it, with or without the revision behind it."""
    assert version == version_of(program(tmp_path, said))


def test_a_program_that_is_no_nomad_is_refused(tmp_path):
    """Another program, and a file that cannot be run, are named in the message."""
    with pytest.raises(Unable, match="is no Nomad"):
        version_of(program(tmp_path, "Consul v1.20.1"))
    (tmp_path / "text").write_text("Nomad v1.11.3")
    with pytest.raises(Unable, match="cannot be run"):
        version_of(tmp_path / "text")


def test_a_fault_is_skipped_on_a_nomad_that_cannot_have_it():
    """Versions are compared by their numbers; our own agent passes unless it lacks something."""
    with pytest.raises(Unable, match=r"before 1\.11\.3"):
        check_can("1.9.7", "1.11.3", "")
    with pytest.raises(Unable, match="Outrider's agent has no templates"):
        check_can("", "", "templates")

    for version, since in (("1.11.3", "1.11.3"), ("2.0.5", "1.11.3"), ("", "1.11.3"), ("1.3.14", "")):
        check_can(version, since, "templates" if version else "")
