#!/usr/bin/env python3
"""Writes a copy of an image under another reference, as if it was built again.

  variant.py FROM.tar REFERENCE OUT.tar [NAME=VALUE...]

FROM.tar was written by image.py. NAME=VALUE sets environment variables in the image: with one that the program rejects,
the image cannot start. Scenarios use such images for upgrades."""

import hashlib
import io
import json
import sys
import tarfile

sys.dont_write_bytecode = True

from image import docker_manifest


def main():
    if len(sys.argv) < 4 or not all("=" in variable for variable in sys.argv[4:]):
        sys.exit(__doc__)
    source, reference, out, *variables = sys.argv[1:]
    with tarfile.open(source) as tar:
        files = {member.name: tar.extractfile(member).read() for member in tar if member.isfile()}

    def load(descriptor):
        return json.loads(files["blobs/" + descriptor["digest"].replace(":", "/")])

    def replace(descriptor, content):
        """Replaces the blob that a descriptor refers to."""
        del files["blobs/" + descriptor["digest"].replace(":", "/")]
        data = json.dumps(content).encode()
        descriptor["digest"], descriptor["size"] = "sha256:" + hashlib.sha256(data).hexdigest(), len(data)
        files["blobs/" + descriptor["digest"].replace(":", "/")] = data

    index = json.loads(files["index.json"])
    [described] = [entry for entry in index["manifests"] if "io.containerd.image.name" in entry.get("annotations", {})]
    manifest = load(described)
    config = load(manifest["config"])
    config["config"].setdefault("Labels", {})["org.opencontainers.image.version"] = reference.rsplit(":", 1)[-1]
    config["config"].setdefault("Env", []).extend(variables)
    replace(manifest["config"], config)
    replace(described, manifest)
    described["annotations"]["io.containerd.image.name"] = reference
    described["annotations"]["org.opencontainers.image.ref.name"] = reference.rsplit(":", 1)[-1]
    files["index.json"] = json.dumps(index).encode()
    files["manifest.json"] = docker_manifest(reference, manifest["config"]["digest"], [it["digest"] for it in manifest["layers"]])
    with tarfile.open(out, "w") as tar:
        for name, data in files.items():
            info = tarfile.TarInfo(name)
            info.size, info.mode = len(data), 0o644
            tar.addfile(info, io.BytesIO(data))
    print(f"{reference}: as {source}{' with ' if variables else ''}{' '.join(variables)}; {described['digest']}")


main()
