"""Tests of the Debian package on whole emulated machines. script/test-hosts runs them."""

SUITE = "hosts"
