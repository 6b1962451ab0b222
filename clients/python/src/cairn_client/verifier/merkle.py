"""Proofs in the Merkle tree of RFC 9162."""

from functools import reduce

from .header import sha256


def root_from_path(leaf: bytes, index: int, count: int, path: list[bytes]) -> bytes | None:
    """The root by 2.1.3.2, or None if the path does not fit index and count."""
    sides = _sides(index, count - 1)
    if not 0 <= index < count or len(sides) != len(path):
        return None
    root = leaf
    for is_left, sibling in zip(sides, path):
        root = _node(sibling, root) if is_left else _node(root, sibling)
    return root


def root_before_last(path: list[bytes]) -> bytes:
    """The root of a tree without its last leaf, from the path of that leaf."""
    return reduce(lambda root, sibling: _node(sibling, root), path) if path else sha256()


def is_consistent(old: tuple[int, bytes], new: tuple[int, bytes], path: list[bytes]) -> bool:
    """Whether the new tree begins with the old one (2.1.4.2). Each is a count of leaves and a root."""
    (old_count, old_root), (new_count, new_root) = old, new
    if not 0 < old_count < new_count:
        return old == new and not path
    # Begin at the last complete subtree of the old tree. The path omits it if it is the whole tree.
    width = old_count & -old_count
    hashes = [old_root, *path] if width == old_count else path
    sides = _sides((old_count - 1) // width, (new_count - 1) // width)
    if len(hashes) != 1 + len(sides):
        return False
    before = after = hashes[0]
    for is_left, sibling in zip(sides, hashes[1:]):
        if is_left:
            before, after = _node(sibling, before), _node(sibling, after)
        else:
            after = _node(after, sibling)
    return (before, after) == (old_root, new_root)


def _sides(at: int, last: int) -> list[bool]:
    """For each sibling on the way to the root, whether it is on the left."""
    sides = []
    while last > 0:
        if at % 2 or at < last:
            sides.append(at % 2 == 1)
        at, last = at // 2, last // 2
    return sides


def _node(left: bytes, right: bytes) -> bytes:
    return sha256(b"\1", left, right)
