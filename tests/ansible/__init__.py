"""Tests of the Ansible collection. script/test-ansible runs those that need ansible-core."""
