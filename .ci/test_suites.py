"""The order of the suites, and the time at which they are left out."""

import tomllib
import unittest
from pathlib import Path

from suites import Suite, plan, schedule

TARGETS = list(tomllib.loads(Path(__file__).with_name("suites.toml").read_text()))


class Suites(unittest.TestCase):
    def test_tikv_comes_first_and_then_what_was_changed_last(self):
        commits = [["node/interfaces/explorer/src/lib.rs"], ["packages/deb.sh"]]
        suites = [str(it) for it in plan(TARGETS, ["install", "tikv"], commits, "")]
        self.assertEqual(suites[:3], ["e2e SCENARIO=tikv", "test-explorer", "test-deb"])
        self.assertIn("e2e SCENARIO=install", suites)

    def test_a_scenario_that_builds_a_release_is_not_grouped_with_others(self):
        names = ["install", "previous-release", "release", "tikv"]
        suites = [str(it) for it in plan(TARGETS, names, [], "") if it.target == "e2e"]
        self.assertLessEqual({f"e2e SCENARIO={it}" for it in names}, set(suites))

    def test_a_target_without_a_row_is_an_error(self):
        self.assertRaises(SystemExit, plan, [*TARGETS, "test-new"], [], [], "")

    def test_nothing_starts_too_late_and_a_failure_is_kept(self):
        minutes = {"first": 4, "too long": 12, "fails": 2, "too late": 1}
        elapsed = [40]

        def run(suite):
            elapsed.append(suite.minutes)
            return suite.target != "fails"

        suites = [Suite(name, (), it, alone=True) for name, it in minutes.items()]
        passed = schedule(suites, run, lambda: sum(elapsed))
        self.assertEqual(passed, {suites[0]: True, suites[2]: False})


if __name__ == "__main__":
    unittest.main()
