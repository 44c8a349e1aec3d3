"""The differential tests of ``cluster import`` with many more generated files."""

from tests.cli.importers.file_servers.test_differences import (
    compare_generated_exports,
    compare_generated_smb_confs,
    needs_exportfs,
    needs_testparm,
)


@needs_testparm
def test_samba_reads_the_same_from_generated_files_and_their_translations(tmp_path):
    compare_generated_smb_confs(range(500), tmp_path)


@needs_exportfs
def test_no_client_gains_rights_that_exportfs_does_not_give(tmp_path):
    compare_generated_exports(range(2_000), tmp_path)
