"""The lab and the demo leave the timing to the product, unless the user names a profile."""

from cluster_cli.lab import demo, main


def test_the_demo_names_no_profile():
    assert demo.parse([]).profile is None
    assert "auto" == demo.parse(["--profile", "auto"]).profile


def test_the_lab_names_no_profile():
    assert "default" == main._parser().parse_args(["up", "--cluster"]).cluster
