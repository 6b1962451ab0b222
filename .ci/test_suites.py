"""The order of the suites, and the time at which they are left out."""

import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

from changes import Workspace
from suites import TABLE, Suite, affected, plan, schedule

ROOT = Path(__file__).resolve().parents[1]


class Suites(unittest.TestCase):
    def test_tikv_comes_first_and_then_what_was_changed_last(self):
        commits = [["node/interfaces/explorer/src/lib.rs"], ["packages/deb.sh"]]
        suites = [str(it) for it in plan(["install", "tikv"], commits, "")]
        self.assertEqual(suites[:3], ["e2e SCENARIO=tikv", "test-explorer", "test-deb"])
        self.assertIn("e2e SCENARIO=install", suites)

    def test_a_scenario_that_builds_a_release_is_not_grouped_with_others(self):
        names = ["install", "previous-release", "release", "tikv"]
        suites = [str(it) for it in plan(names, [], "") if it.target == "e2e"]
        self.assertLessEqual({f"e2e SCENARIO={it}" for it in names}, set(suites))

    def test_a_suite_reaches_each_crate_and_each_path_exists(self):
        workspace = Workspace()
        named = [name for row in TABLE.values() for name in row.get("crates", ())]
        # `features` has no code.
        reached = {"features", *workspace.distances(named)}
        self.assertEqual(workspace.crates.keys() - reached, set())
        files = subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True)
        paths = {path for row in TABLE.values() for path in row.get("paths", ())}
        self.assertEqual(
            {path for path in paths if f"\n{path}" not in f"\n{files}"}, set()
        )

    def test_a_change_affects_the_suites_of_its_crate_and_of_those_above(self):
        for file, chosen, spared in (
            ("node/interfaces/sink/src/lib.rs", "sinks outages", "gateway kubernetes"),
            ("node/services/search/src/lib.rs", "openapi explorer", "sim tikv"),
            ("node/rules/ledger/src/lib.rs", "sim spec outages sinks", "docs"),
            ("node/tests/sim/main.rs", "sim planted", "outages everyday"),
            ("e2e/suites/sinks/run.sh", "sinks lints", "tools"),
            ("node/storage/tikv/tests/cluster/main.rs", "tikv", "outages"),
            ("node/testkit/testing/src/lib.rs", "outages kubernetes", "sinks"),
            ("e2e/federation.sh", "clients explorer", "outages"),
            ("docs/guides/sql.md", "docs sinks", "outages"),
            ("Cargo.lock", "licences gateway kubernetes", "docs"),
        ):
            names = set(affected([file]))
            self.assertLessEqual(set(chosen.split()), names, file)
            self.assertEqual(set(spared.split()) & names, set(), file)
        self.assertEqual(affected([]), [])

    def test_the_gate_counts_commits_on_main_and_passes_no_empty_change(self):
        with tempfile.TemporaryDirectory() as clone:

            def run(script):
                return subprocess.run(
                    ["bash", "-ec", script],
                    cwd=clone,
                    capture_output=True,
                    text=True,
                    check=False,
                )

            (Path(clone) / "Cargo.toml").write_text("[workspace]")
            # The lints are a stand-in, which fails.
            (Path(clone) / "Makefile").write_text("test-quick:\ntest-lints:\n\tfalse\n")
            shutil.copytree(ROOT / ".ci", f"{clone}/.ci")
            (Path(clone) / ".ci/suites.toml").write_text(
                "[lints]\nminutes = 1\npaths = ['']\n[images]\nminutes = 1\nrun = 'false'\n"
            )
            commit = "git add . && git -c user.name=a -c user.email=a@example.org commit -qm a"
            run(
                f"git init -qb main . && {commit} && git update-ref refs/remotes/origin/main HEAD"
            )
            for script, said in (
                (".ci/suites.py changed", "nothing differs from origin/main"),
                (".ci/suites.py changed other", "BASE="),
                (
                    f"touch new && {commit} && .ci/suites.py changed",
                    "test-lints: FAILED",
                ),
            ):
                ran = run(script)
                self.assertEqual(ran.returncode, 1, script)
                self.assertIn(said, ran.stdout + ran.stderr)
            edit = "sed -i.old 's/false/true/' .ci/suites.toml && rm .ci/*.old"
            self.assertIn(
                "images\n", run(f"{edit} && .ci/suites.py affected HEAD").stdout
            )

    def test_an_unknown_suite_is_an_error(self):
        made = subprocess.run(
            ["make", "test-new"], cwd=ROOT, capture_output=True, check=False
        )
        self.assertNotEqual(made.returncode, 0)
        self.assertIn(b"there is no suite new", made.stderr)

    def test_a_filter_that_matches_no_test_is_an_error(self):
        command = ["make", "test", "CRATE=cairn-keys", "FILTER=nomatch"]
        made = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
        self.assertNotEqual(made.returncode, 0)
        self.assertIn(b"cairn-keys has no unit test whose name contains", made.stderr)

    def test_ci_can_choose_each_test_program_that_cargo_leaves_out(self):
        scripts = " ".join(it.get("run", "") for it in TABLE.values() if "paths" in it)
        workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
        left_out = []
        for member in workspace["members"]:
            manifest = tomllib.loads((ROOT / member / "Cargo.toml").read_text())
            programs = manifest.get("test", [])
            left_out += [it["name"] for it in programs if it.get("test") is False]
        self.assertIn("nodes", left_out)
        self.assertEqual([it for it in left_out if f"--test {it} " not in scripts], [])

    def test_no_skips_fails_for_a_skip_and_for_a_failure(self):
        codes = {"echo ok": 0, "echo ..SKIPPED, not tested: x >&2": 1, "exit 3": 3}
        for script, code in codes.items():
            command = [ROOT / ".ci/no-skips", "sh", "-c", script]
            ran = subprocess.run(command, capture_output=True, check=False)
            self.assertEqual(ran.returncode, code)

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
