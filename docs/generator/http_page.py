"""The lists of http-api.md, from openapi.json."""

import functools
import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from harness.cli import ROOT
from markup import code_list, definitions, prose

Object = dict[str, Any]

API: Object = json.loads((ROOT / "Sources/COpenAPI/openapi.json").read_text())
METHODS = ("get", "put", "post", "patch", "delete")


def pointer(reference: Object) -> list[str]:
    return [unquote(step).replace("~1", "/") for step in reference["$ref"].split("/")[1:]]


def resolved(item: Object) -> Object:
    return functools.reduce(lambda parent, step: parent[step], pointer(item), API) if "$ref" in item else item


def operations() -> Iterator[tuple[str, Object]]:
    for path, item in API["paths"].items():
        yield from ((f"{method.upper()} {path}", item[method]) for method in METHODS if method in item)


def describe(parameter: Object) -> str:
    values = parameter["schema"].get("enum")
    return prose(parameter["description"]) + (f" Values: {code_list(values)}." if values else "")


def routes() -> str:
    rows: dict[str, list[tuple[str, str]]] = {}
    for route, operation in operations():
        sentences = [prose(f"{operation['summary']}. {operation.get('description', '')}".strip())]
        for item in operation.get("parameters", []):
            parameter = resolved(item)
            # Optional parameters that several routes share have their own list.
            if parameter["in"] != "path" and ("$ref" not in item or parameter.get("required")):
                sentences.append(f"`{parameter['name']}`: {describe(parameter)}")
        rows.setdefault(operation["tags"][0], []).append((f"`{route}`", "<br>".join(sentences)))
    return "\n\n".join(f"### {tag}\n\n{definitions(group)}" for tag, group in rows.items())


def aliases() -> str:
    paths: dict[str, list[str]] = {}
    for path, item in API["paths"].items():
        if "$ref" in item:
            paths.setdefault(pointer(item)[-1], []).append(path)
    return definitions((f"`{path}`", code_list(others)) for path, others in paths.items())


def parameters(place: str) -> str:
    shared = [each for each in API["components"]["parameters"].values() if each["in"] == place and not each.get("required")]
    return definitions((f"`{each['name']}`", describe(each)) for each in shared)


def errors() -> str:
    meanings: dict[str, set[str]] = {}
    for _, operation in operations():
        for status, response in operation["responses"].items():
            if int(status) >= 300:
                meanings.setdefault(status, set()).add(prose(resolved(response)["description"]))
    return definitions((f"`{status}`", "<br>".join(sorted(meanings[status]))) for status in sorted(meanings))


def fields(schema: Object, prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yields the path and the description of each field."""
    for name, field in schema.get("properties", {}).items():
        nested = [*fields(field, f"{prefix}{name}."), *fields(field.get("items", {}), f"{prefix}{name}[].")]
        yield from nested or [(prefix + name, field.get("description", ""))]
    for variant in schema.get("oneOf", []):
        yield from fields(variant, prefix)


def documents() -> str:
    rows = []
    for name, schema in API["components"]["schemas"].items():
        if descriptions := dict(fields(schema)):
            lines = [code_list(field for field, text in descriptions.items() if not text)]
            lines += [f"`{field}`: {prose(text)}" for field, text in descriptions.items() if text]
            lines += [f"Example: `{json.dumps(example)}`" for example in schema.get("examples", [])]
            rows.append((f"**{name}**", "<br>".join(filter(None, lines))))
    return definitions(rows)


def fill(placeholder: str) -> str:
    return {
        "routes": routes(),
        "aliases": aliases(),
        "query parameters": parameters("query"),
        "headers": parameters("header"),
        "errors": errors(),
        "documents": documents(),
    }[placeholder]
