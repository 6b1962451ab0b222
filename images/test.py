#!/usr/bin/env python3
"""Tests the properties of the images with small programs, and checks that the Dockerfile matches images.toml.

Docker is not needed: the Dockerfile is parsed, not run."""

import gzip
import hashlib
import io
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.dont_write_bytecode = True

import build  # noqa: E402
import image  # noqa: E402
import sbom  # noqa: E402

COMMON, IMAGES = build.images()
AT_BUILD = {"source": "https://github.com/$REPOSITORY", "version": "$VERSION", "revision": "$REVISION", "created": "$CREATED"}


def dockerfile():
    """stage -> [(instruction, arguments)]."""
    with open(os.path.join(build.HERE, "Dockerfile")) as file:
        text = re.sub(r"\\\n\s*", "", re.sub(r"^#.*\n", "", file.read(), flags=re.M))
    stages = {}
    for line in filter(None, text.splitlines()):
        instruction, _, rest = line.partition(" ")
        if instruction == "FROM":
            stages[rest.split(" AS ")[1]] = steps = []
        steps.append((instruction, rest))
    return stages


def made(folder, program, *options):
    """Builds an image of a program: (index, manifest, configuration, path -> entry of its layer)."""
    out = os.path.join(folder, "out.tar")
    subprocess.run([build.IMAGE, *options, "example.test/it:1", out, program], check=True, stdout=subprocess.DEVNULL)
    with tarfile.open(out) as tar:
        files = {it.name: tar.extractfile(it).read() for it in tar if it.isfile()}
    for path, data in files.items():
        if path.startswith("blobs/sha256/"):
            assert path.endswith(hashlib.sha256(data).hexdigest()), path
    at = lambda it: files["blobs/" + it["digest"].replace(":", "/")]  # noqa: E731
    index = json.loads(files["index.json"])
    manifest = json.loads(at(index["manifests"][0]))
    config = json.loads(at(manifest["config"]))
    layer = gzip.decompress(at(manifest["layers"][0]))
    assert config["rootfs"]["diff_ids"] == ["sha256:" + hashlib.sha256(layer).hexdigest()]
    with tarfile.open(fileobj=io.BytesIO(layer)) as tar:
        return index, manifest, config, {"/" + it.name: it for it in tar}


class Dockerfile(unittest.TestCase):
    def test_has_a_stage_for_each_image(self):
        self.assertEqual(list(dockerfile()), ["build", *IMAGES])

    def test_takes_files_and_program_from_the_same_list(self):
        stages = dockerfile()
        self.assertIn(("RUN", 'images/build.py --profile "$PROFILE" --folder --out /images'), stages["build"])
        self.assertIn(("ARG", "PROFILE=dist"), stages["build"])
        for name in IMAGES:
            self.assertEqual(stages[name][0], ("FROM", f"scratch AS {name}"))
            self.assertIn(("COPY", f"--from=build /images/{name}.files/ /"), stages[name])
            self.assertIn(("ENTRYPOINT", json.dumps([f"/usr/local/bin/{name}"])), stages[name])
            self.assertIn(("USER", image.USER), stages[name])
            self.assertIn(("ENV", "PATH=/usr/local/bin"), stages[name])

    def test_has_the_same_labels(self):
        for name, steps in dockerfile().items():
            if name == "build":
                continue
            labels = [rest for instruction, rest in steps if instruction == "LABEL"]
            wanted = {f"{build.LABEL}{key}": value for key, value in
                      {**COMMON, **AT_BUILD, **{key: IMAGES[name][key] for key in ("title", "description")}}.items()}
            self.assertEqual(dict(it.split("=", 1) for it in shlex.split(labels[0])), wanted)
            self.assertIn(("ARG", f"VERSION={build.version()}"), steps)

    def test_leaves_out_what_git_ignores(self) -> None:
        ignored = Path(build.ROOT, ".gitignore").read_text().splitlines()
        wanted = {it[1:] if it.startswith("/") else f"**/{it}" for it in ignored if it and not it.startswith("#")}
        self.assertLessEqual({".git", *wanted}, set(Path(build.ROOT, ".dockerignore").read_text().splitlines()))

    def test_builds_with_the_rust_that_the_workspace_asks_for(self):
        with open(os.path.join(build.ROOT, "Cargo.toml")) as file:
            rust = re.search(r'^rust-version = "(.*)"', file.read(), re.M)[1]
        self.assertEqual(dockerfile()["build"][0][1], f"rust:{rust}-bookworm AS build")


class Image(unittest.TestCase):
    """Tests an image of `true`, which needs the C library, as the real programs do."""

    def setUp(self):
        self.folder = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, self.folder)
        self.program = shutil.which("true")

    def test_has_no_shell_and_no_root(self):
        _, _, config, files = made(self.folder, self.program)
        self.assertEqual(config["config"]["User"], "65532:65532")
        self.assertEqual(config["config"]["Entrypoint"], ["/usr/local/bin/true"])
        programs = [path for path, it in files.items() if it.isfile() and it.mode & 0o111 and not re.search(r"\.so[.\d]*$", path)]
        self.assertEqual(programs, ["/usr/local/bin/true"])
        self.assertEqual([it.mode & 0o6000 for it in files.values() if it.mode & 0o6000], [])

    def test_has_labels_and_added_files(self):
        _, manifest, config, files = made(
            self.folder, self.program, f"--add=/etc/hello={__file__}", f"--label={image.CREATED}=2026-01-02T03:04:05Z", "--at=/it")
        self.assertEqual(config["created"], "2026-01-02T03:04:05Z")
        self.assertEqual(config["config"]["Labels"], {image.CREATED: "2026-01-02T03:04:05Z"})
        self.assertEqual(manifest["annotations"], config["config"]["Labels"])
        self.assertEqual(config["config"]["Entrypoint"], ["/it"])
        self.assertEqual((files["/etc/hello"].mode, files["/it"].mode), (0o644, 0o755))

    def test_has_a_manifest_for_docker_and_so_has_a_variant(self) -> None:
        made(self.folder, self.program)
        variant = Path(build.IMAGE).with_name("variant.py")
        subprocess.check_output([variant, "out.tar", "example.test/it:2", "next.tar"], cwd=self.folder)
        for name, reference in [("out.tar", "example.test/it:1"), ("next.tar", "example.test/it:2")]:
            with tarfile.open(Path(self.folder, name)) as tar:
                [manifest] = json.load(tar.extractfile("manifest.json"))
                config = json.load(tar.extractfile(manifest["Config"]))
                layers = [gzip.decompress(tar.extractfile(it).read()) for it in manifest["Layers"]]
            self.assertEqual(manifest["RepoTags"], [reference])
            self.assertEqual(config["rootfs"]["diff_ids"], ["sha256:" + hashlib.sha256(it).hexdigest() for it in layers])

    def test_folder_has_the_files_and_modes_of_the_archive(self) -> None:
        wanted = {path: it.mode for path, it in made(self.folder, self.program)[3].items()}
        # The Dockerfile uses the system's Python.
        for python in {sys.executable, shutil.which("/usr/bin/python3") or sys.executable}:
            root = Path(tempfile.mkdtemp(dir=self.folder))
            subprocess.check_call([python, build.IMAGE, "--folder", "it:1", root, self.program])
            self.assertEqual({f"/{it.relative_to(root)}": it.stat().st_mode & 0o7777 for it in root.rglob("*")}, wanted)

    def test_is_the_same_from_another_folder_and_time(self):
        elsewhere = os.path.join(self.folder, "else/where")
        os.makedirs(elsewhere)
        copy = shutil.copy(self.program, elsewhere)
        os.utime(copy, (1, 1))
        one, other = made(self.folder, self.program)[0], made(elsewhere, copy)[0]
        self.assertEqual(one, other)

    def test_does_not_depend_on_the_folder_that_the_program_was_built_in(self):
        # Programs that were built from the same code in two folders differ in this way.
        source = """int f(void) __asm__("f.llvm.%s"); int f(void) { return 3; }
            const char id[8] __attribute__((section(".note.gnu.build-id"))) = "%s";"""
        programs = []
        for digest in ("123", "45678"):
            built, program = (os.path.join(self.folder, it + digest) for it in ("built", "program"))
            compiler = ["cc", "-g", "-x", "c", "-c", "-o", built, "-"]
            subprocess.run(compiler, input=source % (digest, digest), text=True, check=True)
            build.without_symbols(built, program)
            with open(program, "rb") as file:
                programs.append(file.read())
        self.assertEqual(*programs)


class Build(unittest.TestCase):
    """Runs build.py with a `cargo build` that prints its arguments and fails."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.stub("cargo", f'[ "$1" = build ] || exec "{shutil.which("cargo")}" "$@"; echo "$@"; exit 1')

    def stub(self, name: str, script: str) -> None:
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def build(self, *options: str) -> subprocess.CompletedProcess[str]:
        command = [build.__file__, "--out", self.folder / "out", *options, "cairn"]
        variables = os.environ | {"PATH": f"{self.folder}:{os.environ['PATH']}"}
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    def test_compiles_with_the_profile(self) -> None:
        self.assertIn("--profile dist ", self.build().stdout)
        self.assertIn("--profile dev ", self.build("--profile=debug").stdout)

    def test_does_not_compile_if_it_cannot_pack(self) -> None:
        self.stub("strip", "exit 1")
        result = self.build()
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn("strip", result.stderr)

    def test_does_not_compile_for_an_invalid_registry(self) -> None:
        result = self.build("--registry=registry.example/Acme/")
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn("lower case", result.stderr)

    def test_a_folder_does_not_make_an_old_archive_current(self) -> None:
        shutil.copy(shutil.which("true"), self.folder / "cairn")
        built = f"--built={self.folder}"
        self.build(built, "--registry=old.example")
        self.build(built, "--registry=new.example", "--folder")
        self.build(built, "--registry=new.example")
        self.assertTrue(b"new.example/cairn" in (self.folder / "out/cairn.tar").read_bytes())

    def test_names_the_remedy_for_an_old_python_and_for_macos(self) -> None:
        for change, remedy in [("version_info = (3, 10)", "Python 3.11"), ("platform = 'darwin'", "Dockerfile")]:
            script = f"import sys; sys.{change}; import build"
            result = subprocess.run([sys.executable, "-Bc", script], cwd=build.HERE, capture_output=True, text=True, check=False)
            self.assertIn(remedy, result.stderr)

    def test_refuses_a_program_of_another_architecture(self) -> None:
        shutil.copy(shutil.which("true"), self.folder / "cairn")
        other = "arm64" if os.uname().machine == "x86_64" else "amd64"
        self.assertIn(f"is not a program for {other}", self.build(f"--arch={other}", f"--built={self.folder}").stderr)

    def test_image_for_arm64_runs_with_its_own_libraries(self) -> None:
        if not (shutil.which("aarch64-linux-gnu-gcc") and shutil.which("qemu-aarch64")):
            reason = "the image for ARM64: apt-get install gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user"
            print(f"SKIPPED, not tested: {reason}", file=sys.stderr)
            self.skipTest(reason)
        compiler = ["aarch64-linux-gnu-gcc", "-xc", "-", "-o", self.folder / "cairn", "-Wl,--no-as-needed", "-lm", "-lgcc_s"]
        subprocess.run(compiler, input=b"int main(void) { return 42; }", check=True)
        result = self.build("--arch=arm64", f"--built={self.folder}", "--folder")
        self.assertEqual(result.returncode, 0, result.stderr)
        root = self.folder / "out/cairn.files"
        self.assertEqual(subprocess.call(["qemu-aarch64", "-L", root, root / "usr/local/bin/cairn"]), 42)
        self.assertIn("?arch=arm64", (self.folder / "out/cairn.cdx.json").read_text())
        self.assertEqual(made(self.folder, self.folder / "cairn")[2]["architecture"], "arm64")


class Sbom(unittest.TestCase):
    def of(self, name):
        it = IMAGES[name]
        whole = sbom.sbom(build.ROOT, name, it["package"], it["features"], shutil.which("true"), "2026-01-02T03:04:05Z", "0" * 40)
        return json.loads(whole)

    def test_lists_exactly_what_is_linked(self):
        node, operator = self.of("cairn"), self.of("cairn-operator")
        names = lambda it: {component["name"] for component in it["components"]}  # noqa: E731
        # Includes crates of enabled features; excludes macros, tests and crates of the other
        # program.
        self.assertLessEqual({"tikv-client", "openraft", "zstd-sys", "rust-std", "@hpke/core"}, names(node))
        self.assertLessEqual({"kube", "k8s-openapi", "rust-std"}, names(operator))
        self.assertFalse({"kube", "serde_derive", "proptest", "cc"} & names(node))
        self.assertFalse({"openraft", "tikv-client", "@hpke/core"} & names(operator))

    def test_every_crate_has_version_licence_and_checksum(self):
        for name in IMAGES:
            document = self.of(name)
            references = {it["bom-ref"] for it in document["components"]}
            self.assertEqual(len(references), len(document["components"]))
            for it in document["components"]:
                if it["purl"].startswith("pkg:cargo/") and not it["name"].startswith("cairn-"):
                    self.assertTrue(it["version"] and it["licenses"] and it["hashes"], it)
            references.add(document["metadata"]["component"]["bom-ref"])
            for it in document["dependencies"]:
                self.assertLessEqual({it["ref"], *it["dependsOn"]}, references)
            reached, todo = set(), [document["metadata"]["component"]["bom-ref"]]
            edges = {it["ref"]: it["dependsOn"] for it in document["dependencies"]}
            while todo:
                reference = todo.pop()
                if reference not in reached:
                    reached.add(reference)
                    todo += edges[reference]
            self.assertEqual(reached, references)


if __name__ == "__main__":
    unittest.main()
