"""Tests on two emulated machines that each have their own kernel. script/test-machines runs them."""

SUITE = "machines"
