"""Backups and restores of an application, and a deployment that can take its data back."""

from clussvc import api
from clussvc.plugin.app_backup import requests
from tests.operations.applications import fake_applications
from tests.operations.applications.fake_applications import shop


class ApplicationBackup(fake_applications.ApplicationScenario):
    def start(self):
        return requests.backup("SHOP")

    def check(self, row):
        self.assert_serves("old")
        assert self.access.contents() in ([("", "old")], [("", "old")] * (row["status"] == "succeeded"))


class ApplicationRestore(fake_applications.ApplicationScenario):
    def __init__(self):
        super().__init__()
        self.back_up()
        self.access.data = "new"

    def start(self):
        return requests.restore("SHOP")

    def check(self, row):
        succeeded = row["status"] == "succeeded"
        self.assert_serves("old" if succeeded else "new")
        assert ("before-restore", "new") in self.access.contents() or not succeeded


class ApplicationRestoreTest(ApplicationRestore):
    def start(self):
        return requests.test_restore("SHOP")

    def check(self, row):
        self.assert_serves("new")


class ApplicationUpgrade(fake_applications.ApplicationScenario):
    def start(self):
        return api.deployment.apply(shop("/v2", ReleaseCommand="/migrate"))

    def check(self, row):
        self.assert_serves(*(("old+migrated", "/v2") if row["status"] == "succeeded" else ("old", "/v1")))
        assert "/v2" not in self.access.exposed_starts
