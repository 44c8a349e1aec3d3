"""Status and validation name the tables that a switchover would empty."""

from cluster_cli.lab.lab import Lab
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.waiting import wait_until


def test_unlogged_tables_are_named_until_they_are_logged_or_accepted(directory):
    def sql(name, statement):
        done = primary.run(f"{PROGRAMS}/psql", "-Xq", "-h", MOUNT_POINT, "-U", "postgres", "-d", name, "-c", statement)
        assert not done.returncode, done.stderr

    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        database.settle()
        primary = database.primary
        sql("postgres", "create database shop")
        sql("shop", "create unlogged table cache (n int primary key); create unlogged table carts (n int)")
        wait_until(lambda: "shop.public.cache" in primary.cluster("status").stdout, "status names them", limit_s=40)
        assert "shop.public.carts" in primary.cluster("validate").stdout

        sql("shop", "alter table carts set logged; comment on table cache is 'clussvc: disposable'")
        wait_until(lambda: "shop.public" not in primary.cluster("status").stdout, "the warning ends", limit_s=40)
