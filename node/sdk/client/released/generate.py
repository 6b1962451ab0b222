#!/usr/bin/env python3
"""generate.py CHECKOUT >COMMIT.rs: prints a program that uses every public item of the release in CHECKOUT.

The program stops compiling when an item is removed, a signature or the type of a field changes, a type loses a
trait, or an exhaustive type grows. It is written from rustdoc's JSON, whose format is that of the workspace's
`rust-version`. cargo-semver-checks cannot replace it, because that does not follow re-exports into other crates.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any

# The public crates. All that they re-export is public too.
PUBLIC = ["cairn_client", "cairn_verifier"]
# Rustdoc names a type by the module that defines it, which may be private.
FOREIGN = {
    "serde_json::raw::RawValue": "serde_json::value::RawValue",
    "serde_core::de::DeserializeOwned": "serde::de::DeserializeOwned",
    "ureq::tls::TlsConfig": "ureq::tls::TlsConfig",
}
KEYWORDS = {"in", "move", "type"}
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


def variant(value: Json) -> tuple[str, Json]:
    """The name and the content of a serialised Rust enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def tupled(parts: list[str]) -> str:
    return "(" + ", ".join(parts) + ("," if len(parts) == 1 else "") + ")"


class Release:
    """The items that a user can name, by the path of their definition."""

    def __init__(self, crates: dict[str, Json]) -> None:
        self.defined = {
            (*entry["path"], entry["kind"]): (crate, crate["index"][number])
            for crate in crates.values()
            for number, entry in crate["paths"].items()
            if entry["crate_id"] == 0 and number in crate["index"]
        }
        self.paths: dict[tuple[str, ...], list[str]] = {}
        for name in PUBLIC:
            self.walk((name, "module"), name)

    def walk(self, module: tuple[str, ...], prefix: str) -> None:
        crate, item = self.defined[module]
        for child in (
            crate["index"][str(it)] for it in item["inner"]["module"]["items"]
        ):
            target = child["inner"].get("use", child)
            entry = crate["paths"][str(target["id"])]
            key = (*entry["path"], entry["kind"])
            path = prefix if target.get("is_glob") else f"{prefix}::{target['name']}"
            if entry["kind"] == "module":
                self.walk(key, path)
            else:
                self.paths.setdefault(key, []).append(path)


class Writer:
    """Writes the uses of one item."""

    def __init__(self, release: Release, crate: Json) -> None:
        self.release, self.crate, self.self_type = release, crate, "Self"

    def items(self, numbers: list[int | None]) -> list[Json]:
        return [self.crate["index"][str(it)] for it in numbers if it is not None]

    def path(self, path: Json) -> str:
        entry = self.crate["paths"][str(path["id"])]
        parts, key = entry["path"], (*entry["path"], entry["kind"])
        if key in self.release.paths:
            name = min(self.release.paths[key], key=len)
        elif parts[0] in ("alloc", "core", "std"):
            name = f"std::{parts[1]}::{parts[-1]}"
        elif parts[0].startswith("cairn"):
            name = "::".join(parts)
        else:
            name = FOREIGN.get(
                "::".join(parts), f"{parts[0].removesuffix('_core')}::{parts[-1]}"
            )
        if not path["args"]:
            return name
        kind, given = variant(path["args"])
        if kind == "parenthesized":
            return f"{name}({', '.join(map(self.type, given['inputs']))}){self.output(given)}"
        bound = [
            f"{it['name']} = {self.type(it['binding']['equality'])}"
            for it in given["constraints"]
        ]
        return name + angled([*map(self.type, given["args"]), *bound])

    def type(self, value: Json) -> str:
        match variant(value):
            case "generic", "Self":
                return self.self_type
            case "generic" | "primitive" | "lifetime" | "outlives" | "param", name:
                return str(name)
            case "type", it:
                return self.type(it)
            case "const", it:
                return str(it["expr"])
            case "resolved_path", it:
                return self.path(it)
            case "borrowed_ref", it:
                lifetime = f"{it['lifetime']} " if it["lifetime"] else ""
                target = self.type(it["type"])
                return f"&{lifetime}{'mut ' * it['is_mutable']}" + (
                    f"({target})" if "+" in target else target
                )
            case "slice", it:
                return f"[{self.type(it)}]"
            case "array", it:
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "tuple", it:
                return tupled([*map(self.type, it)])
            case "impl_trait", it:
                return f"impl {self.bounds(it)}"
            case "dyn_trait", it:
                traits = [self.path(each["trait"]) for each in it["traits"]]
                return "dyn " + " + ".join(filter(None, [*traits, it["lifetime"]]))
            case "trait_bound", it:
                return "?" * bool(it["modifier"] == "maybe") + self.path(it["trait"])
            case "use", it:
                return f"use<{', '.join(map(self.type, it))}>"
            case "function_pointer", {"sig": it}:
                return f"fn({', '.join(self.type(each) for _, each in it['inputs'])}){self.output(it)}"
            case "qualified_path", it:
                return f"{self.type(it['self_type'])}::{it['name']}"
        raise ValueError(f"no syntax for {value}")

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(map(self.type, bounds))

    def output(self, signature: Json) -> str:
        return f" -> {self.type(signature['output'])}" if signature["output"] else ""

    def generics(self, *scopes: Json) -> tuple[str, str]:
        """The parameters of an impl and its function, and their `where` clause."""
        parameters = []
        for parameter in (it for scope in scopes for it in scope["params"]):
            name, (kind, it) = parameter["name"], variant(parameter["kind"])
            if kind == "const":
                parameters.append(f"const {name}: {self.type(it['type'])}")
            elif not it.get("is_synthetic"):
                parameters.append(
                    f"{name}: {self.bounds(it['bounds'])}" if it.get("bounds") else name
                )
        predicates = [
            it["bound_predicate"]
            for scope in scopes
            for it in scope["where_predicates"]
        ]
        where = ", ".join(
            f"{self.type(it['type'])}: {self.bounds(it['bounds'])}" for it in predicates
        )
        return angled(
            sorted(parameters, key=lambda it: it[0] != "'")
        ), where and f" where {where}"

    def call(self, path: str, function: Json, *outer: Json) -> str:
        """A function with the same signature that calls this one."""
        signature, (parameters, where) = (
            function["sig"],
            self.generics(*outer, function["generics"]),
        )
        inputs, output = (
            [self.type(it) for _, it in signature["inputs"]],
            self.output(signature),
        )
        if (
            inputs
            and signature["inputs"][0][0] == "self"
            and re.match("&[^']", inputs[0])
        ):
            # Only a method lends the lifetime of its first argument to its result.
            inputs[0], output = (
                "&'own " + inputs[0][1:],
                re.sub("&(?!')", "&'own ", output).replace("'_", "'own"),
            )
            parameters = angled([*filter(None, ["'own", parameters[1:-1]])])
        names = [f"a{at}" for at in range(len(inputs))]
        declared = ", ".join(
            f"{name}: {it}" for name, it in zip(names, inputs, strict=True)
        )
        const = "const " * function["header"]["is_const"]
        return f"{const}fn f{parameters}({declared}){output}{where} {{ {path}({', '.join(names)}) }}"

    def arm(self, path: str, item: Json) -> str:
        """Matches a struct or a variant, and names the types of its fields."""
        shape = variant(variant(item["inner"])[1]["kind"])[1] or []
        numbers = (
            shape
            if isinstance(shape, list)
            else shape["fields"] + [None] * shape["has_stripped_fields"]
        )
        fields = self.items(numbers)
        rest = [".."] * (None in numbers or "non_exhaustive" in item["attrs"])
        pattern = ", ".join(
            [
                f"{'r#' * (it['name'] in KEYWORDS)}{it['name']}: a{at}"
                for at, it in enumerate(fields)
            ]
            + rest
        )
        types = [
            f"is::<{self.type(it['inner']['struct_field'])}>(a{at}); "
            for at, it in enumerate(fields)
        ]
        return f"{path} {{ {pattern} }} => {{ {''.join(types)}}}"

    def impls(self, impls: list[Json]) -> Iterator[str]:
        traits: dict[str, list[str]] = {}
        for impl in (it["inner"]["impl"] for it in impls):
            if impl["blanket_impl"] or impl["is_negative"]:
                continue
            self.self_type = self.type(impl["for"])
            if not impl["trait"]:
                for item in self.items(impl["items"]):
                    yield from self.uses(
                        f"<{self.self_type}>::{item['name']}", item, impl["generics"]
                    )
            elif all("lifetime" in it["kind"] for it in impl["generics"]["params"]):
                name = self.path(impl["trait"])
                if name.split("::")[-1] not in UNSTABLE_TRAITS and not name.startswith(
                    "utoipa"
                ):
                    traits.setdefault(self.self_type, []).append(name)
        for name, bounds in traits.items():
            yield re.sub(
                r"'\w+",
                "'static",
                f"fn f() where {name}: {' + '.join(sorted(bounds))} {{}}",
            )

    def implementation(self, path: str, trait: Json) -> Iterator[str]:
        """Implements a trait with its required methods, and with all."""
        methods = []
        for item in self.items(trait["items"]):
            kind, function = variant(item["inner"])
            if kind == "assoc_type":
                methods.append(
                    (
                        f"type {item['name']}{self.generics(function['generics'])[0]} = ();",
                        False,
                    )
                )
                continue
            parameters, where = self.generics(function["generics"])
            inputs = ", ".join(
                f"{name}: {self.type(it)}" for name, it in function["sig"]["inputs"]
            )
            text = f"fn {item['name']}{parameters}({inputs}){self.output(function['sig'])}{where} {{ loop {{}} }}"
            methods.append((text, function["has_body"]))
        for chosen in (
            [it for it, has_body in methods if not has_body],
            [it for it, _ in methods],
        ):
            yield f"#[derive(Clone, Copy, Debug)] struct Own; impl {path} for Own {{ {' '.join(chosen)} }}"

    def uses(self, path: str, item: Json, *outer: Json) -> Iterator[str]:
        kind, inner = variant(item["inner"])
        if kind == "function":
            yield self.call(path, inner, *outer)
        elif kind in ("constant", "assoc_const"):
            yield f"const C: {self.type(inner['type'])} = {path};"
        elif kind == "trait":
            yield from self.implementation(path, inner)
        else:
            parameters, where = self.generics(inner["generics"])
            self.self_type = path + angled(
                [it["name"] for it in inner["generics"]["params"]]
            )
            if kind == "type_alias":
                yield f"fn f{parameters}(it: &{self.self_type}) {{ is::<{self.type(inner['type'])}>(it) }}"
                return
            if kind == "struct":
                arms = [self.arm(path, item)]
            else:
                arms = [
                    self.arm(f"{path}::{it['name']}", it)
                    for it in self.items(inner["variants"])
                ]
                arms += ["_ => {}"] * ("non_exhaustive" in item["attrs"])
            yield f"fn f{parameters}(it: &{self.self_type}){where} {{ match it {{ {' '.join(arms)} }} }}"
            yield from self.impls(self.items(inner["impls"]))


def document(checkout: Path) -> dict[str, Json]:
    """Rustdoc's JSON of the client, and of Cairn's crates that it depends on."""
    tree = [
        "cargo",
        "tree",
        "--locked",
        "--package=cairn-client",
        "--edges=normal",
        "--prefix=none",
    ]
    packages = set(
        re.findall(
            r"^cairn-\S+",
            subprocess.check_output(tree, cwd=checkout, text=True),
            re.MULTILINE,
        )
    )
    flags = {
        "RUSTC_BOOTSTRAP": "1",
        "RUSTDOCFLAGS": "-Zunstable-options --output-format=json --cap-lints=allow",
    }
    command = [
        "cargo",
        "doc",
        "--quiet",
        "--locked",
        "--no-deps",
        "--target-dir=target",
    ]
    subprocess.run(
        command + [f"--package={it}" for it in packages],
        cwd=checkout,
        env=os.environ | flags,
        check=True,
    )
    return {
        it.stem: json.loads(it.read_text())
        for it in (checkout / "target/doc").glob("*.json")
    }


def main() -> None:
    release = Release(document(Path(sys.argv[1])))
    print(
        "// Generated by generate.py. A line that does not compile is a break of this release: do not edit it."
    )
    for key, paths in sorted(release.paths.items()):
        crate, item = release.defined[key]
        shortest, *others = sorted(paths, key=len)
        lines = [f"use {it};" for it in others] + [
            *Writer(release, crate).uses(shortest, item)
        ]
        for line in dict.fromkeys(lines):
            print(f"const _: () = {{ {line} }};")


if __name__ == "__main__":
    main()
