"""Makes a page of src/api/openapi.json: the requests, their parameters, and the fields of each JSON object.

src/api/rest/admin/openapi.c explains the form of that file."""

import json
import logging
import os
from html import escape

from page import Page, anchor_for

ORIGIN = "src/api/openapi.json"
TITLE = "Requests and JSON schemas"
API_PAGE = "../../man/holdfast-api.7"
INTRODUCTION = """<p>This page lists each request of the REST API, and the fields of the JSON objects
that the requests take and return.
holdfast-api(7) explains what the requests do. Every node serves the same description
as OpenAPI 3.1 at <code>/openapi.json</code>.</p>
<p>A request that fails returns a <a href="#failure">Failure</a>.</p>
"""

log = logging.getLogger("mkdocs.holdfast")


def code(text):
    return f"<code>{escape(str(text))}</code>"


def table(titles, rows):
    head = "".join(f"<th>{title}</th>" for title in titles)
    body = "".join("<tr>" + " ".join(f"<td>{cell}</td>" for cell in row) + "</tr>\n" for row in rows)
    return f"<table><thead><tr>{head}</tr></thead><tbody>\n{body}</tbody></table>\n"


def schema_link(name):
    return f'<a href="#{anchor_for(name)}">{name}</a>'


def type_of(schema):
    if "$ref" in schema:
        return schema_link(schema["$ref"].rsplit("/", 1)[1])
    if "oneOf" in schema:
        return " or ".join(map(type_of, schema["oneOf"]))
    if "enum" in schema:
        return " or ".join(code(json.dumps(value)) for value in schema["enum"])
    if "items" in schema:
        return f"array of {type_of(schema['items'])}"
    if "properties" in schema:
        return "object with " + ", ".join(
            f"{code(name)} ({type_of(member)})" for name, member in schema["properties"].items()
        )
    names = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    details = [f"{word} {code(schema[word])}" for word in ("format", "minimum", "pattern") if word in schema]
    return ", ".join([" or ".join(names), *details])


def bodies(names):
    """A body is named by its media type, or by its schema if it is JSON."""
    return " or ".join(code(name) if "/" in name else schema_link(name) for name in names) or "no body"


def request_link(request, api_page):
    """Links to the section of holdfast-api(7) that has the request in its heading.  A request without a section fails
    the build."""
    for heading in api_page.headings:
        if request in (title.partition("?")[0] for title in heading.text.split(", ")):
            return f'<a href="{API_PAGE}#{heading.anchor}">{code(request)}</a>'
    log.warning("%s has no heading for %s, which %s lists", api_page.origin, request, ORIGIN)
    return code(request)


def request_row(operation, api_page):
    method, path = operation["route"].partition("?")[0].split(" ")
    takes = bodies(operation["takes"]) if "takes" in operation else ""
    if "may_take" in operation:
        takes = f"optional {bodies(operation['may_take'])}"
    returns = "<br>".join(f"{status}: {bodies(names)}" for status, names in operation["returns"].items())
    return (
        f"{request_link(method + ' ' + operation.get('path', path), api_page)}<br>{escape(operation['summary'])}",
        takes,
        returns,
    )


def schema_section(name, schema):
    parts = [f"<h3>{name}</h3>\n"]
    if "description" in schema:
        parts.append(f"<p>{escape(schema['description'])}</p>\n")
    if "properties" not in schema:
        return "".join(parts) + f"<p>Type: {type_of(schema)}.</p>\n"
    rows = [
        (
            code(member) + (" <small>required</small>" if member in schema.get("required", ()) else ""),
            "<br>".join(filter(None, (type_of(value), escape(value.get("description", ""))))),
        )
        for member, value in schema["properties"].items()
    ]
    return "".join(parts) + table(("Field", "Type"), rows)


def read_page(top, api_page):
    with open(os.path.join(top, ORIGIN), encoding="utf-8") as file:
        api = json.load(file)
    requests = table(
        ("Request", "Takes", "Returns"), (request_row(operation, api_page) for operation in api["operations"].values())
    )
    parameters = sorted(api["components"]["parameters"].values(), key=lambda parameter: parameter["name"])
    body = [f"<h1>{TITLE}</h1>\n", INTRODUCTION, "<h2>Requests</h2>\n", requests]
    for title, place in ("Query parameters", "query"), ("Request headers", "header"):
        rows = [
            (code(parameter["name"]), type_of(parameter["schema"]), escape(parameter["description"]))
            for parameter in parameters
            if parameter["in"] == place
        ]
        body += [f"<h2>{title}</h2>\n", table(("Name", "Type", "Meaning"), rows)]
    body += [
        "<h2>Schemas</h2>\n",
        *(schema_section(name, schema) for name, schema in sorted(api["components"]["schemas"].items())),
    ]
    return Page(ORIGIN, TITLE, "".join(body))
