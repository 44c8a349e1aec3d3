"""``cluster self-fence`` against nodes whose answers are made up."""

from clussvc.state.updates import ReportSelfFencing
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]


def shown(cluster, words, status=0):
    return " ".join(linux_style(cluster, words, status).split())


def test_both_syntaxes_switch_it(cluster):
    assert "is off" in shown(cluster, "self-fence status")
    shown(cluster, "self-fence enable --dry-run")
    assert not cluster.access.config().self_fencing

    assert "NODE2 sysrq" in shown(cluster, "self-fence enable")
    cluster("self-fence /disable")
    assert not cluster.access.config().self_fencing


def test_nothing_is_armed_if_a_node_fails_or_is_unreachable(cluster):
    for reply in ({"methods": [], "detail": "it fails"}, {"silent": "it fails"}):
        cluster.access.replies["NODE2"] = reply
        assert "NODE2: it fails." in shown(cluster, "self-fence enable", 1)
        assert "NODE2: it fails." in shown(cluster, "self-fence test", 1)
        assert not cluster.access.config().self_fencing


def test_neither_a_file_nor_an_undo_arms_it(cluster):
    shown(cluster, "self-fence enable")
    exported = cluster.file(linux_style(cluster, "config export"))
    shown(cluster, "config set Description=changed")
    shown(cluster, "self-fence disable")

    shown(cluster, "config undo last", 1)
    shown(cluster, f"config apply {exported}")

    assert not cluster.access.config().self_fencing


def test_status_reports_a_lost_method_until_it_is_accepted(cluster):
    def report(*methods):
        cluster.access.execute(ReportSelfFencing(node=2, setting="auto", methods=methods, detail="it is gone"))

    shown(cluster, "self-fence enable")
    report("sysrq", "watchdog")
    report("sysrq")
    assert "NODE2 can no longer self-fence by watchdog" in shown(cluster, "status")

    shown(cluster, "self-fence enable")
    report("sysrq")
    assert "self-fence" not in shown(cluster, "status")

    report()
    assert "NODE2 cannot self-fence" in shown(cluster, "status")


def test_validation_recommends_it_and_required_fencing_on_a_hypervisor(cluster):
    cluster.access.replies["NODE2"] = {"self_fence": False, "virtual": True}
    text = shown(cluster, "validate")
    assert "cluster self-fence enable" in text and "If a hypervisor resumes NODE2 after" in text
