#!/usr/bin/env python3
"""Writes an image with one program as an OCI archive, without Docker.

  image.py [options] REFERENCE OUT.tar PROGRAM

  --at PATH          path of the program in the image (default /usr/local/bin/ and its name)
  --add PATH=FILE    a further file, readable by all; can be repeated
  --also PROGRAM     a further program with its libraries, at the same path; can be repeated
  --label KEY=VALUE  a label, which is also an annotation of the manifest; can be repeated
  --folder           writes the image's files into the folder OUT instead, for a Dockerfile

The program is the entry point. The image also has the shared libraries that it needs, their copyright files, two users
and /tmp, and nothing else. The archive can be used with `ctr images import OUT.tar`, `docker load`,
`skopeo copy oci-archive:OUT.tar docker://…` and similar. The same program and options give the same bytes.

The image has the program's architecture. If that is not this machine's, the libraries are those of Debian's cross compiler."""

import argparse
import gzip
import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile

MEDIA = "application/vnd.oci.image."
MACHINES = {"x86_64": "amd64", "aarch64": "arm64"}
ELF_MACHINES = {62: "x86_64", 183: "aarch64"}
USER = "65532:65532"
# The label with the time of creation, which is also in the image's configuration.
CREATED = "org.opencontainers.image.created"
USERS = {
    "/etc/passwd": b"root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/tmp:/sbin/nologin\n",
    "/etc/group": b"root:x:0:\nnonroot:x:65532:\n",
    "/etc/nsswitch.conf": b"hosts: files dns\n",
}


def entry(tar, path, data=b"", mode=0o755, kind=tarfile.REGTYPE):
    info = tarfile.TarInfo(path.lstrip("/"))
    info.size, info.mode, info.type, info.mtime = len(data), mode, kind, 0
    tar.addfile(info, io.BytesIO(data))


def layer(files):
    """A tar archive of files (path -> (bytes, mode)) with their folders."""
    out, folders = io.BytesIO(), set()
    with tarfile.open(fileobj=out, mode="w") as tar:
        entry(tar, "/tmp", mode=0o1777, kind=tarfile.DIRTYPE)
        for path in sorted(files):
            parts = path.strip("/").split("/")
            for depth in range(1, len(parts)):
                folder = "/".join(parts[:depth])
                if folder not in folders:
                    folders.add(folder)
                    entry(tar, folder, kind=tarfile.DIRTYPE)
            entry(tar, path, *files[path])
    return out.getvalue()


def read(path):
    with open(path, "rb") as file:
        return file.read()


def machine_of(program: str) -> str:
    """The architecture of a program, as `uname -m` names it."""
    with open(program, "rb") as file:
        header = file.read(20)
    machine = ELF_MACHINES.get(int.from_bytes(header[18:], "little"))
    if not header.startswith(b"\x7fELF") or not machine:
        sys.exit(f"image.py: {program} is not a Linux program for x86-64 or ARM64")
    return machine


def cross_libraries(program: str) -> dict[str, str]:
    """As `libraries`, for a program of another architecture, which ldd cannot load."""
    system = f"{machine_of(program)}-linux-gnu"
    found: dict[str, str] = {}
    unread = [program]
    while unread:
        command = ["readelf", "--program-headers", "--dynamic", unread.pop()]
        headers = subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})
        for name in re.findall(r"(?:interpreter: |Shared library: \[)(.*)\]", headers):
            source = f"/usr/{system}/lib/{os.path.basename(name)}"
            if not os.path.exists(source):
                sys.exit(f"image.py: {program} needs {source}, which is not installed")
            if source not in found.values():
                # The loader is listed first, with an absolute path.
                found[os.path.join("/lib", system, name)] = source
                unread.append(source)
    return found


def libraries(program):
    """Path in the image -> path on this machine, of the shared libraries that a program needs."""
    if machine_of(program) != os.uname().machine:
        return cross_libraries(program)
    listed = subprocess.run(["ldd", program], capture_output=True, text=True)
    if listed.returncode != 0:  # static: it needs none
        return {}
    return {path: path for path in sorted(re.findall(r"(/\S+) \(0x", listed.stdout))}


def debian_packages(paths):
    """path -> (name, version) of the Debian package that a file belongs to; empty on other systems."""
    found = {}
    for path in paths:
        # /lib may be a link to /usr/lib, and dpkg lists a file under only one of the two paths.
        for name in (path, os.path.realpath(path), os.path.realpath(path).removeprefix("/usr")):
            try:
                owner = subprocess.run(["dpkg", "-S", name], capture_output=True, text=True)
            except FileNotFoundError:
                return {}
            if owner.returncode == 0:
                package = owner.stdout.split(": ")[0]
                version = subprocess.run(
                    ["dpkg-query", "-W", "-f", "${Version}", package], capture_output=True, text=True, check=True
                )
                found[path] = (package.split(":")[0], version.stdout)
                break
    return found


def contents(program, at, added):
    """path -> (bytes, mode) of all files of the image."""
    needed = libraries(program)
    # The licence of the C library requires a copy of its text.
    copyrights = [f"/usr/share/doc/{package}/copyright" for package, _ in debian_packages(needed.values()).values()]
    return {
        **{path: (data, 0o644) for path, data in USERS.items()},
        **{path: (read(file), 0o755) for path, file in needed.items()},
        **{path: (read(path), 0o644) for path in copyrights if os.path.exists(path)},
        **{path: (read(file), 0o644) for path, file in added.items()},
        at: (read(program), 0o755),
    }


def docker_manifest(reference: str, config: str, layers: list[str]) -> bytes:
    """manifest.json for blobs with these digests. Docker's classic image store reads it instead of index.json."""
    paths = ["blobs/" + digest.replace(":", "/") for digest in [config, *layers]]
    return json.dumps([{"Config": paths[0], "RepoTags": [reference], "Layers": paths[1:]}]).encode()


def archive(reference, files, at, labels, machine):
    """The OCI archive, its compressed and its unpacked size in bytes, and its digest."""
    blobs = {}

    def blob(data, kind):
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        blobs[digest] = data
        return {"mediaType": MEDIA + kind, "digest": digest, "size": len(data)}

    def document(value, kind):
        return blob(json.dumps(value).encode(), kind)

    plain = layer(files)
    packed = blob(gzip.compress(plain, 6, mtime=0), "layer.v1.tar+gzip")
    config = document({
        **({"created": labels[CREATED]} if CREATED in labels else {}),
        "architecture": MACHINES[machine],
        "os": "linux",
        "config": {
            "User": USER,
            "WorkingDir": "/",
            "Env": ["PATH=" + os.path.dirname(at)],
            "Entrypoint": [at],
            **({"Labels": labels} if labels else {}),
        },
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(plain).hexdigest()]},
    }, "config.v1+json")
    manifest = document({
        "schemaVersion": 2, "mediaType": MEDIA + "manifest.v1+json", "config": config, "layers": [packed],
        **({"annotations": labels} if labels else {}),
    }, "manifest.v1+json")
    index = {"schemaVersion": 2, "mediaType": MEDIA + "index.v1+json", "manifests": [{**manifest, "annotations": {
        "io.containerd.image.name": reference,
        "org.opencontainers.image.ref.name": reference.rsplit(":", 1)[-1],
    }}]}
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        entry(tar, "oci-layout", b'{"imageLayoutVersion":"1.0.0"}', 0o644)
        entry(tar, "index.json", json.dumps(index).encode(), 0o644)
        entry(tar, "manifest.json", docker_manifest(reference, config["digest"], [packed["digest"]]), 0o644)
        for digest, data in blobs.items():
            entry(tar, "blobs/" + digest.replace(":", "/"), data, 0o644)
    return out.getvalue(), packed["size"], len(plain), manifest["digest"]


def pair(text):
    key, found, value = text.partition("=")
    if not found:
        raise argparse.ArgumentTypeError(f"{text!r}: expected KEY=VALUE")
    return key, value


def main():
    parser = argparse.ArgumentParser(usage=__doc__, add_help=False)
    parser.add_argument("--at")
    parser.add_argument("--add", type=pair, action="append", default=[])
    parser.add_argument("--also", action="append", default=[])
    parser.add_argument("--label", type=pair, action="append", default=[])
    parser.add_argument("--folder", action="store_true")
    parser.add_argument("reference")
    parser.add_argument("out")
    parser.add_argument("program")
    asked = parser.parse_args()
    at = asked.at or f"/usr/local/bin/{os.path.basename(asked.program)}"
    files = contents(asked.program, at, dict(asked.add))
    for program in asked.also:
        files |= contents(program, program, {})
    if asked.folder:
        os.makedirs(asked.out, exist_ok=True)
        with tarfile.open(fileobj=io.BytesIO(layer(files))) as tar:
            # Python's own filters take the mode from /tmp, and Debian 12's Python lacks the argument `filter`.
            tar.extraction_filter = lambda member, _: member
            tar.extractall(asked.out)
        return
    whole, fetched, unpacked, digest = archive(asked.reference, files, at, dict(sorted(asked.label)), machine_of(asked.program))
    with open(asked.out, "wb") as file:
        file.write(whole)
    print(f"{asked.reference}: {fetched / 2**20:.1f} MiB to fetch, {unpacked / 2**20:.1f} MiB unpacked; {digest}")


if __name__ == "__main__":
    main()
