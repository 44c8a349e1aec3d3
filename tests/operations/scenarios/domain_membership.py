"""A File Server joins and leaves a domain, whose jobs are simulated."""

from clussvc import api
from clussvc.api.engine.arguments import unpack
from clussvc.api.support.arguments import assigned
from clussvc.resources.types.shares import requests as file_server_requests
from clussvc.service.queries import held_passwords
from clussvc.state.updates import StartOperation
from tests.operations.harness import Scenario, prepared_access

PASSWORD = "correct horse"


def _create_server(access, cluster):
    values = ("address=192.0.2.50/24", "disk=/dev/sdb")
    cluster("group", "FILES", "/create", "/node:NODE1", "/template:file-server", *values)
    cluster("group", "FILES", "/online")


class Join(Scenario):
    is_irreversible = True
    is_joined = False

    def __init__(self):
        super().__init__(prepared_access(_create_server))
        self.jobs, self.keys, self.domain_changes = {}, [], 0
        self._inquire, self.access.inquire = self.access.inquire, self.inquire

    def inquire(self, question, nodes=()):
        if question.get("package") != "file-server":
            return self._inquire(question, nodes)
        if "password" in question:
            self.keys.append(question["id"])
            held_passwords.hold(question["id"], question["password"])
            return {nodes[0]: {"state": {}}}
        if question["id"] not in self.jobs:
            request = held_passwords.with_password(question["start"])
            self.jobs[question["id"]] = self.run_job(request) if request else held_passwords.LOST
            if question["start"]["job"] in ("join", "leave"):
                return {nodes[0]: {"state": {"progress": ""}}}
        return {nodes[0]: {"state": self.jobs[question["id"]]}}

    def run_job(self, request):
        if request["job"] in ("check", "record"):
            return {"result": {"problems": [], "joined": self.is_joined}}
        if request["arguments"]["password"] != PASSWORD:
            return {"error": "the password is wrong", "code": "wrong-password"}
        if request["job"] != "login":
            self.is_joined, self.domain_changes = request["job"] == "join", self.domain_changes + 1
        return {"result": {"notes": [], "domain": "ad.example.com", "host_name": "files.ad.example.com"}}

    def start(self, password=PASSWORD):
        return file_server_requests.join("FILES", "Administrator", password, "ad.example.com")

    def check(self, row):
        assert self.domain_changes == (row["status"] == "succeeded")
        assert self.is_joined == bool(self.access.config().resource_named("FILES Server").private.get("Domain"))
        assert {row["state"] for row in self.send(api.resource.status()) if row["group"] == "FILES"} == {"Online"}
        starts = [update for update, _ in self.access.executed if isinstance(update, StartOperation)]
        assert [unpack(start.operation.packed_arguments)["password"] for start in starts] == [""]
        assert PASSWORD not in f"{starts[0].operation.progress.state} {self.access.executed}"
        assert held_passwords.with_password({"arguments": {"password_key": self.keys[0]}}) is None


class Leave(Join):
    is_irreversible = False
    is_joined = True

    def __init__(self):
        super().__init__()
        values = [assigned("Domain", "ad.example.com"), assigned("ComputerName", "FILES")]
        self.send(api.resource.set_private("FILES Server", values, []))

    def start(self, password=PASSWORD):
        return file_server_requests.leave("FILES", "Administrator", password)
