#!/usr/bin/env python3
"""Joins the archives of one image, one for each architecture, under a multi-architecture index.

  index.py FOLDER ARCHIVE...

FOLDER becomes an OCI layout, which `skopeo copy --all oci:FOLDER docker://…` pushes."""

import hashlib
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

INDEX = "application/vnd.oci.image.index.v1+json"
Descriptor = dict[str, Any]


def join(folder: Path, archives: list[str]) -> None:
    folder.mkdir()
    images = [unpack(folder, it) for it in archives]
    labels = [read_blob(folder, it).get("annotations", {}) for it in images]
    if any(it != labels[0] for it in labels):
        sys.exit(f"index.py: {' and '.join(archives)} are not of the same commit")
    index = encode_index(images, labels[0])
    digest = hashlib.sha256(index).hexdigest()
    (folder / "blobs/sha256" / digest).write_bytes(index)
    descriptor = {"mediaType": INDEX, "digest": f"sha256:{digest}", "size": len(index)}
    (folder / "index.json").write_bytes(encode_index([descriptor], {}))


def unpack(folder: Path, archive: str) -> Descriptor:
    """Adds the blobs of an archive to the folder, and returns its image with the platform."""
    subprocess.check_call(
        ["tar", "-xf", archive, "-C", folder, "--exclude=manifest.json"]
    )
    [image] = json.loads((folder / "index.json").read_bytes())["manifests"]
    del image["annotations"]
    config = read_blob(folder, read_blob(folder, image)["config"])
    return {**image, "platform": {key: config[key] for key in ("architecture", "os")}}


def read_blob(folder: Path, descriptor: Descriptor) -> Any:
    path = folder / "blobs" / descriptor["digest"].replace(":", "/")
    return json.loads(path.read_bytes())


def encode_index(manifests: list[Descriptor], annotations: dict[str, str]) -> bytes:
    index = {
        "schemaVersion": 2,
        "mediaType": INDEX,
        "manifests": manifests,
        "annotations": annotations,
    }
    return json.dumps(index).encode()


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    join(Path(sys.argv[1]), sys.argv[2:])
