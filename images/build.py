#!/usr/bin/env python3
"""Builds the images of images.toml as OCI archives, without Docker. The result depends only on the commit and on the
versions of Rust and Debian, not on the folder.

  build.py [options] [NAME...]       builds these images, or all

  --out FOLDER       where to write NAME.tar and NAME.cdx.json, the SBOM (default target/images)
  --registry PREFIX  start of the references (default $REGISTRY, or ghcr.io/cairndb)
  --repository NAME  the repository on GitHub, for the label `source` and links to runbooks
                     (default $REPOSITORY, or cairndb/cairn)
  --arch ARCH        amd64 or arm64 (default: this machine's); the other one needs Debian's cross compiler
  --version VERSION  tag of the references (default: the workspace's version)
  --profile PROFILE  Cargo's profile (default dist; release builds faster, and debug or dev fastest)
  --target-dir PATH  Cargo's target directory (default target/images/cargo)
  --built FOLDER     uses the programs in this folder instead of building them: for tests, and not reproducible
  --programs FOLDER  also writes the images' programs, and the others of their packages, into this folder
  --folder           writes the image's files into the folder OUT/NAME.files instead, for the Dockerfile

The commit is read from git, or from REVISION and SOURCE_DATE_EPOCH if there is no repository. An existing archive is kept
if it was made from the same program for the same commit."""

import argparse
import datetime
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile

if sys.platform != "linux":
    sys.exit("build.py: an image needs a Linux program; on this system, build images/Dockerfile with Docker")
if sys.version_info < (3, 11):
    sys.exit(f"build.py: Python 3.11 or newer is needed, and this is {sys.version.split()[0]}")

import tomllib

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(HERE)
IMAGE = os.path.join(ROOT, "e2e/kubernetes/image.py")
sys.path.insert(0, os.path.dirname(IMAGE))
sys.dont_write_bytecode = True

import sbom  # noqa: E402  (it needs the path above)
from image import MACHINES, machine_of  # noqa: E402

# Upper limit of an image's compressed size: a node pulls it while a validator is down. The larger programs of tests
# (--built, or another profile than dist) are exempt.
FETCH_MIB_MAX = 40
LABEL = "org.opencontainers.image."


def images():
    """(labels of all images, name -> image)."""
    with open(os.path.join(HERE, "images.toml"), "rb") as file:
        listed = tomllib.load(file)
    return listed.pop("labels"), listed


def version():
    with open(os.path.join(ROOT, "Cargo.toml"), "rb") as file:
        return tomllib.load(file)["workspace"]["package"]["version"]


def git(*arguments):
    return subprocess.check_output(["git", "-C", ROOT, *arguments], text=True).strip()


def commit():
    """(revision, seconds since 1970) of the commit that is built."""
    if os.environ.get("REVISION"):
        return os.environ["REVISION"], int(os.environ.get("SOURCE_DATE_EPOCH") or 0)
    changed = "-dirty" if git("status", "--porcelain", "--untracked-files=no") else ""
    return git("rev-parse", "HEAD") + changed, int(git("log", "-1", "--format=%ct"))


def reproducible(target):
    """Flags of Cargo and the environment that keep paths of this machine out of the programs."""
    cargo = os.environ.get("CARGO_HOME") or os.path.expanduser("~/.cargo")
    rust = subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()
    # The last match counts, so a folder within another one has to come after it.
    folders = sorted([(ROOT, "/cairn"), (target, "/target"), (cargo, "/cargo"), (rust, "/rust")], key=lambda it: len(it[0]))
    remapped = json.dumps([f"--remap-path-prefix={folder}={name}" for folder, name in folders])
    # These flags are added to those of .cargo/config.toml; RUSTFLAGS would replace them.
    return ["--config", f"target.'cfg(all())'.rustflags={remapped}"], {
        **{name: value for name, value in os.environ.items() if not name.endswith(("RUSTFLAGS", "CFLAGS"))},
        "CFLAGS": " ".join(f"-ffile-prefix-map={folder}={name}" for folder, name in folders),
        "CARGO_TARGET_DIR": target,
        "CARGO_INCREMENTAL": "0",
        # Programs do not use it. With the commit's time, every commit would compile all C code
        # again, and everything that depends on it.
        "SOURCE_DATE_EPOCH": "1",
    }


def labels(common, image, version, revision, created):
    every = {**common, "title": image["title"], "description": image["description"]}
    every |= {"version": version, "revision": revision, "created": created}
    return [f"--label={LABEL}{key}={value}" for key, value in every.items()]


def digest(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def tool(name: str, machine: str) -> str:
    """The command of gcc or strip for programs of an architecture."""
    if machine == os.uname().machine:
        return name
    command = f"{machine}-linux-gnu-{name}"
    if not shutil.which(command):
        packages = f"gcc-{machine.replace('_', '-')}-linux-gnu libc6-dev-{MACHINES[machine]}-cross"
        sys.exit(f"build.py: {command} is not installed: apt-get install {packages}")
    return command


def compiled(asked, name, image):
    """Builds a program with Cargo and returns its path."""
    target = os.path.abspath(asked.target_dir)
    flags, environment = reproducible(target)
    environment["RUNBOOKS_REPOSITORY"] = asked.repository
    command = ["cargo", "build", *flags, "--locked", "--profile", asked.profile, "--package", image["package"], "--bin", name]
    if asked.cross_target:
        linker = f"target.{asked.cross_target}.linker='{tool('gcc', asked.machine)}'"
        command += ["--target", asked.cross_target, "--config", linker]
        target = os.path.join(target, asked.cross_target)
    if image["features"]:
        command += ["--features", ",".join(image["features"])]
    subprocess.run(command, cwd=ROOT, env=environment, check=True)
    return os.path.join(target, {"dev": "debug"}.get(asked.profile, asked.profile), name)


def without_symbols(built, program):
    """Writes the program without symbols and without the linker's build id.

    Symbols are a sixth of its size, and the only part that depends on the folder: optimised modules name local functions
    after a digest of the module, which includes paths that are not in the program (in utoipa-swagger-ui). Addresses in a
    backtrace can be resolved with the program that Cargo builds from the same commit."""
    subprocess.run([tool("strip", machine_of(built)), "--strip-all", "--remove-section=.note.gnu.build-id", "-o", program, built], check=True)


def located(asked: argparse.Namespace, name: str, image: dict) -> str:
    """The path of a program, which is compiled unless --built names a folder."""
    program = os.path.join(asked.built, name) if asked.built else compiled(asked, name, image)
    if machine_of(program) != asked.machine:
        sys.exit(f"build.py: {program} is not a program for {asked.arch}; it needs --arch {MACHINES[machine_of(program)]}")
    return program


def export_programs(asked: argparse.Namespace, name: str, image: dict) -> None:
    os.makedirs(asked.programs, exist_ok=True)
    for program in [name, *image.get("other_programs", [])]:
        without_symbols(located(asked, program, image), os.path.join(asked.programs, program))


def build(asked, name, image, common):
    revision, seconds = commit()
    created = datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    built = located(asked, name, image)
    out = os.path.join(asked.out, f"{name}.files" if asked.folder else f"{name}.tar")
    reference = f"{asked.registry}/{name}:{asked.version}"
    os.makedirs(asked.out, exist_ok=True)
    made_of = f"{reference} {asked.repository} {revision} {digest(built)} {digest(IMAGE)} {digest(__file__)}\n"
    stamp = os.path.join(asked.out, f"{name}.stamp")
    if not asked.folder and os.path.exists(out) and os.path.exists(stamp):
        with open(stamp) as file:
            if file.read() == made_of:
                print(f"{reference}: is up to date")
                return
    # Only a finished archive with its own SBOM has a stamp.
    if os.path.exists(stamp):
        os.remove(stamp)
    program = os.path.join(asked.out, name)
    without_symbols(built, program)
    listed = os.path.join(asked.out, f"{name}.cdx.json")
    with open(listed, "wb") as file:
        file.write(sbom.sbom(ROOT, name, image["package"], image["features"], program, created, revision))
    added = [
        f"--add=/usr/share/sbom/{name}.cdx.json={listed}",
        f"--add=/usr/share/doc/{name}/LICENSE={ROOT}/LICENSE",
        *(f"--add={path}={path}" for path in image.get("files", [])),
    ]
    label_flags = [] if asked.folder else labels(common, image, asked.version, revision, created)
    if asked.folder and os.path.exists(out):
        shutil.rmtree(out)
    subprocess.run(
        [sys.executable, IMAGE, *label_flags, *added, *(["--folder"] if asked.folder else []), f"--at=/usr/local/bin/{name}", reference, out, program],
        check=True,
    )
    os.remove(program)
    if not asked.folder and not asked.built and asked.profile == "dist" and os.path.getsize(out) > FETCH_MIB_MAX << 20:
        sys.exit(f"build.py: {out} is larger than {FETCH_MIB_MAX} MiB")
    if not asked.folder:
        with open(stamp, "w") as file:
            file.write(made_of)


def rehearse(asked: argparse.Namespace, name: str, image: dict, common: dict[str, str]) -> None:
    """Packs an empty Rust program, so that a missing tool or file stops the build before the long compilation."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["rustc", "-", "-o", os.path.join(folder, name)]
        if asked.cross_target:
            command += ["--target", asked.cross_target, f"-Clinker={tool('gcc', asked.machine)}"]
        subprocess.run(command, input=b"fn main() {}", cwd=ROOT, check=True)
        trial = argparse.Namespace(**{**vars(asked), "built": folder, "out": os.path.join(folder, "out"), "folder": True})
        build(trial, name, image, common)


def main():
    machines = {arch: machine for machine, arch in MACHINES.items()}
    if os.uname().machine not in MACHINES:
        sys.exit("build.py: images can be built only on x86-64 and ARM64")
    parser = argparse.ArgumentParser(usage=__doc__, add_help=False)
    parser.add_argument("--out", default=os.path.join(ROOT, "target/images"))
    parser.add_argument("--registry", default=os.environ.get("REGISTRY") or "ghcr.io/cairndb")
    parser.add_argument("--repository", default=os.environ.get("REPOSITORY") or "cairndb/cairn")
    parser.add_argument("--arch", choices=machines, default=MACHINES[os.uname().machine])
    parser.add_argument("--version", default=version())
    parser.add_argument("--profile", default="dist", type=lambda it: "dev" if it == "debug" else it)
    parser.add_argument("--target-dir", default=os.path.join(ROOT, "target/images/cargo"))
    parser.add_argument("--built")
    parser.add_argument("--programs")
    parser.add_argument("--folder", action="store_true")
    parser.add_argument("names", nargs="*")
    asked = parser.parse_args()
    settings = os.environ | {"REGISTRY": asked.registry, "REPOSITORY": asked.repository}
    if subprocess.call(["bash", os.path.join(ROOT, "packages/settings.sh")], env=settings) != 0:
        sys.exit(1)
    asked.machine = machines[asked.arch]
    asked.cross_target = None if asked.machine == os.uname().machine else f"{asked.machine}-unknown-linux-gnu"
    common, listed = images()
    common["source"] = f"https://github.com/{asked.repository}"
    for name in asked.names or listed:
        if name not in listed:
            sys.exit(f"build.py: no image is called {name}; there are {', '.join(listed)}")
        if not asked.built:
            rehearse(asked, name, listed[name], common)
    for name in asked.names or listed:
        build(asked, name, listed[name], common)
        if asked.programs:
            export_programs(asked, name, listed[name])


if __name__ == "__main__":
    try:
        main()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"build.py: {error}")
