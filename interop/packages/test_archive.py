"""The archive and the checksums."""

import hashlib

from project import PLATFORM


def test_the_archive_matches_its_checksum_and_runs(empty_project):
    empty_project.add_packages("archive")
    [archive] = empty_project.directory.glob(f"ottla-*-{PLATFORM}.tar.gz")
    line = f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}"
    assert line in (empty_project.directory / "SHA256SUMS").read_text().splitlines()
    version = archive.name.split("-")[1]
    assert version in empty_project.run(f"tar -xzf {archive.name} --strip-components=1 && ./ottla --version")
    notices = (empty_project.directory / "THIRD-PARTY-LICENSES").read_text()
    assert all(name in notices for name in ("tokio", "preact", "Daan Leijen"))
