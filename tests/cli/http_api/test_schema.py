"""The OpenAPI document, and seeded requests that are generated from it."""

from __future__ import annotations

import os
from urllib.parse import urlencode

import jsonschema
import pytest
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st
from hypothesis_jsonschema import from_schema
from openapi_spec_validator import OpenAPIV31SpecValidator

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.resources.manifests import PACKAGES
from cluster_cli.http_api import openapi
from cluster_cli.http_api.routes import routes
from tests.cli.fake_access import NODES, FakeAccess
from tests.cli.http_api.support import served_api
from tests.operations.fake_machines import FakeMachines

pytestmark = pytest.mark.suite("services")

EXAMPLES = int(os.environ.get("HTTP_API_EXAMPLES", "4"))
"""Per route. Raise it for a longer search."""
NAMES = {"Group": "WEB", "Resource": "app", "Node": "NODE2", "ResourceType": "Generic Application"}
NODE_REPLIES = {
    "Mirror": {"problems": [], "size_bytes": 1, "has_data": False, "address": ""},
    "Volume": {"state": {"error": "the directory cannot be read", "code": "failed"}},
}
JUNK = st.sampled_from([None, -1, 2**64, 1.5, "", "\0", "x" * 5_000, [], [[]], {}, {"": None}, True])


def test_the_served_document_is_valid_and_has_every_request(server):
    document = server.with_token("read-only").get("openapi.json").body

    OpenAPIV31SpecValidator(document).validate()
    served = [declaration for declaration in PACKAGES.declarations() if declaration.nature != "console"]
    assert sum("post" in item for item in document["paths"].values()) == len(served)


def resolved(schema):
    """Return a schema of the document with its references replaced."""
    if isinstance(schema, list):
        return [resolved(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    if "$ref" in schema:
        _, _, section, name = schema["$ref"].split("/")
        return resolved(openapi.document()["components"][section][name])
    return {key: resolved(value) for key, value in schema.items()}


def check(reply, operation):
    assert str(reply.status) in operation["responses"], reply.body
    response = operation["responses"][str(reply.status)]
    response = resolved(response) if "$ref" in response else response
    schema = {**response["content"]["application/json"]["schema"], "components": openapi.document()["components"]}
    jsonschema.Draft202012Validator(schema).validate(reply.body)


@pytest.mark.parametrize("object_", sorted({route.declaration.object for route in routes().values()}))
def test_generated_requests_get_answers_that_match_the_document(object_):
    access = FakeAccess()
    access.replies = dict.fromkeys(NODES, NODE_REPLIES[object_]) if object_ in NODE_REPLIES else {}
    FakeMachines(access)
    history = access.history
    access.wait_for_index = lambda index, timeout_ms: True
    access.history = lambda wait_ms=0, **selection: history(**selection)
    with served_api(access) as server:
        server.send(api.group.create("WEB"))
        server.send(api.resource.create("app", "Generic Application", "WEB", private=[assigned("CommandLine", "true")]))
        client, config = server.with_certificate(), access.config()
        for route in routes().values():
            if route.declaration.object == object_:
                try_route(client, route, access, config)


def try_route(client, route, access, config):
    item = openapi.document()["paths"][route.path]
    schema = resolved(item["post"]["requestBody"])["content"]["application/json"]["schema"]
    is_valid = jsonschema.Draft202012Validator(schema).is_valid
    existing = {"name": NAMES.get(route.declaration.object, "WEB"), "node": "NODE2", "group": "WEB", "wait_ms": 0}

    @seed(52)
    @settings(
        max_examples=EXAMPLES,
        deadline=None,
        database=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(from_schema(schema), st.sampled_from([*schema["properties"], "unknown"]), JUNK)
    def run(generated, spoiled, junk):
        realistic = generated | {name: value for name, value in existing.items() if name in schema["properties"]}
        for body in (generated, realistic, realistic | {spoiled: junk}):
            access._config, executed = config, len(access.executed)
            reply = client.post(route.name, body)
            check(reply, item["post"])
            if not is_valid(body):
                assert (reply.error, len(access.executed)) == ((400, "bad-argument"), executed)
        if "get" in item:
            query = {name: value for name, value in realistic.items() if name in route.url_fields and value is not None}
            check(client.get(f"{route.name}?{urlencode(query, doseq=True)}"), item["get"])

    run()
