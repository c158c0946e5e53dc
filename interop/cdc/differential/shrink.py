"""Reduces a failing case to few tables, columns, statements and settings."""

import time
from collections.abc import Callable, Sequence

from case import Case, Finding

#: Runs cases, and returns for each the finding that is being shrunk, if it still has it.
Check = Callable[[Sequence[Case]], list[Finding | None]]


class Shrinker:
    def __init__(self, case: Case, finding: Finding, check: Check, seconds: float) -> None:
        self.case, self.finding, self.check = case, finding, check
        self.deadline = time.monotonic() + seconds

    def has_time(self) -> bool:
        return time.monotonic() < self.deadline

    def adopt(self, candidates: Sequence[Case]) -> bool:
        """Continues with the first candidate that still fails."""
        for candidate, finding in zip(candidates, self.check(candidates), strict=True):
            if finding:
                self.case, self.finding = candidate, finding
                return True
        return False

    def run(self) -> None:
        if origin := self.case.columns.get(self.finding.column):
            others = [tag for tag in self.case.tags() if tag[0] in "tc" and tag not in origin.tags]
            self.adopt([self.case.without(others)])
        if self.finding.oracle == "task":
            self.remove_chunks()
        else:
            self.remove_in_batches()
        names = [name for name, _ in self.case.profile.settings]
        if names and self.has_time() and not self.adopt([self.case.with_settings([])]):
            for name in names:
                if self.has_time():
                    self.adopt([self.case.with_settings([it for it, _ in self.case.profile.settings if it != name])])

    def remove_chunks(self) -> None:
        """Delta debugging with one candidate per run, since a failed task ends a batch."""
        size = len(self.case.tags())
        while size > 1:
            size = (size + 1) // 2
            tags = self.case.tags()[::-1]
            for start in range(0, len(tags), size):
                chunk = set(tags[start:start + size]).intersection(self.case.tags())
                if chunk and self.has_time():
                    self.adopt([self.case.without(chunk)])

    def remove_in_batches(self) -> None:
        """One batch finds all that can be removed singly; the next removes as many of those together as it can."""
        while self.has_time():
            tags = self.case.tags()
            results = self.check([self.case.without([tag]) for tag in tags])
            removable = [tag for tag, finding in zip(tags, results, strict=True) if finding]
            if not self.adopt([self.case.without(removable[:count]) for count in range(len(removable), 0, -1)]):
                return
