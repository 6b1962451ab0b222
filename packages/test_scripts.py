"""Tests the scripts that publish and install Cairn, with stubs for the programs that they call."""

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from version import ROOT

sys.path.append(str(ROOT / "e2e/kubernetes"))

import image


def stubs(folder: Path, **scripts: str) -> dict[str, str]:
    """Writes shell scripts into the folder, and returns an environment that finds them first."""
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    return os.environ | {"PATH": f"{folder}:{os.environ['PATH']}"}


class ScriptTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(
        self, command: str, variables: dict[str, str]
    ) -> subprocess.CompletedProcess[str]:
        script, *arguments = command.split()
        return subprocess.run(
            [ROOT / script, *arguments],
            cwd=self.folder,
            env=variables,
            capture_output=True,
            text=True,
            check=False,
        )


class Publish(ScriptTest):
    def setUp(self) -> None:
        super().setUp()
        self.release("amd64", "x86_64", "first")
        self.release("arm64", "aarch64", "first")

    def release(self, name: str, machine: str, revision: str) -> None:
        """Writes the files of a release folder that publish.sh reads."""
        scripts = {
            "uname": f"echo {machine}",
            "cairn": "",
            "kubectl-cairn": "echo 1.2.3",
        }
        variables = stubs(self.folder, **scripts) | {
            "URL": "https://github.com/You/fork"
        }
        self.call(f"packages/krew.sh . {name}", variables).check_returncode()
        folder = self.folder / name
        arch = image.MACHINES[machine]
        archive, *_ = image.archive(
            "it:1.2.3", {}, "/it", {"revision": revision}, machine
        )
        for program in ["cairn", "cairn-operator"]:
            (folder / f"{program}-image-1.2.3-linux-{arch}.tar").write_bytes(archive)
            (folder / f"{program}-1.2.3.cdx.json").write_text(arch)
        (folder / f"cairn_1.2.3_{arch}.deb").touch()
        (folder / "install.yaml").write_text(
            "--default-image=example.test/you/cairn:1.2.3"
        )
        subprocess.check_call("sha256sum * >SHA256SUMS", shell=True, cwd=folder)

    def publish(
        self, folders: str, **settings: str
    ) -> subprocess.CompletedProcess[str]:
        keep = f'echo "$@"; cp -R .. "{self.folder}/published"'
        variables = stubs(self.folder, gh=keep, helm='echo "$@"', skopeo='echo "$@"')
        variables |= {"REPOSITORY": "You/fork", "REGISTRY": "example.test/you"}
        return self.call(f"packages/publish.sh {folders} v1.2.3", variables | settings)

    def test_everything_goes_to_the_repository_and_the_registry(self) -> None:
        calls = self.publish("amd64").stdout
        self.assertRegex(calls, "--all .* docker://example.test/you/cairn:1.2.3")
        self.assertIn("cairn-operator-1.2.3.tgz oci://example.test/you/charts", calls)
        self.assertIn("--repo You/fork", calls)
        self.assertNotIn("cairndb", calls)

    def test_files_and_index_have_both_architectures(self) -> None:
        self.publish("amd64 arm64").check_returncode()
        files = self.folder / "published/files"
        checked = subprocess.check_output(
            ["sha256sum", "-c", "SHA256SUMS"], cwd=files, text=True
        )
        for name in ["_amd64.deb", "_arm64.deb", "-arm64.cdx.json", "-arm64.tar.gz"]:
            self.assertIn(name, checked)
        krew = (files / "cairn.yaml").read_text()
        self.assertEqual(re.findall(r"arch: (\w+)", krew), ["amd64", "arm64"])
        layout = self.folder / "published/cairn"
        [index] = json.loads((layout / "index.json").read_text())["manifests"]
        blob = layout / "blobs" / index["digest"].replace(":", "/")
        platforms = [it["platform"] for it in json.loads(blob.read_text())["manifests"]]
        self.assertEqual([it["architecture"] for it in platforms], ["amd64", "arm64"])

    def test_nothing_is_pushed_after_a_mistake(self) -> None:
        self.release("later", "aarch64", "second")
        (self.folder / "arm64/cairn_1.2.3_arm64.deb").write_text("damaged")
        for folders, settings, message in [
            ("amd64 arm64", {}, "cairn_1.2.3_arm64.deb"),
            ("amd64 amd64", {}, "two folders are for amd64"),
            ("amd64 later", {}, "not of the same commit"),
            ("amd64", {"REGISTRY": "example.test/me"}, "not built with REGISTRY"),
            ("amd64", {"REGISTRY": "example.test/You"}, "lower case"),
            ("amd64", {"REPOSITORY": "me/fork"}, "not built with REPOSITORY"),
            ("amd64", {"REPOSITORY": "You"}, "OWNER/NAME"),
        ]:
            result = self.publish(folders, **settings)
            self.assertIn(message, result.stderr)
            self.assertEqual((result.returncode, result.stdout), (1, ""))


class Cluster(ScriptTest):
    def test_hints_keep_the_existing_cluster(self) -> None:
        kubectl = """case "$*" in
            *current-context) echo kind-test ;;
            version) echo Server ;;
            *store.type*) echo Embedded ;;
            *Ready*) echo True ;;
        esac"""
        variables = stubs(self.folder, kubectl=kubectl, helm="", kind="", make="")
        for backend in ["embedded", "tikv"]:
            variables |= {"CLUSTER": "existing", "BACKEND": backend}
            result = self.call("e2e/kubernetes/install.sh up", variables)
            hints = re.findall(
                r"make (?:cluster|e2e)\S* (?:BACKEND=tikv )?([\w=]*)",
                result.stdout + result.stderr,
            )
            self.assertEqual(hints, ["CLUSTER=existing"] * 3)

    def test_the_probe_loads_br_netfilter(self) -> None:
        variables = stubs(
            self.folder, ip="", nft="", mount="", mkdir="", modprobe="echo loaded $1"
        )
        result = self.call("e2e/kubernetes/probe.sh", variables)
        self.assertIn("loaded br_netfilter", result.stdout)

    def test_a_machine_without_a_cluster_reports_the_skip(self) -> None:
        # Only root can run a cluster.
        variables = stubs(self.folder, id="echo 1000") | {"CI": "true"}
        result = self.call("e2e/kubernetes/leaves-nothing.sh", variables)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("SKIPPED, not tested", result.stderr)


if __name__ == "__main__":
    unittest.main()
