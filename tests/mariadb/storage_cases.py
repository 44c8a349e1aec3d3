"""Settings that decide how data are stored, each with data that use it. Many share a case, because a case is slow."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Case:
    settings: tuple[str, ...]
    """{keys} stands for a directory with the files ``keys`` and ``passphrase``."""
    tables: tuple[str, ...]
    """The options of each table."""
    evidence: str
    """A query that returns 1 if the settings have affected the data."""
    only_before_adoption: tuple[str, ...] = ()


_SPACES = "information_schema.innodb_sys_tablespaces"
CASES = {
    "encrypted": Case(
        settings=(
            "plugin_load_add=file_key_management",
            "loose_file_key_management_filename={keys}/keys",
            "file_key_management_filekey=FILE:{keys}/passphrase",
            "file_key_management_encryption_algorithm=aes_ctr",
            "innodb_encrypt_tables=ON",
            "innodb_encrypt_log=ON",
            "innodb_encrypt_temporary_tables=ON",
            "innodb_encryption_threads=1",
            "innodb_default_encryption_key_id=2",
            "aria_encrypt_tables=ON",
            "encrypt_tmp_files=ON",
            "encrypt_tmp_disk_tables=ON",
            "innodb_page_size=32k",
            "innodb_undo_tablespaces=3",
            "lower_case_table_names=1",
        ),
        tables=("", "ENCRYPTED=YES ENCRYPTION_KEY_ID=1", "PAGE_COMPRESSED=1", "ENGINE=Aria"),
        evidence="SELECT COUNT(DISTINCT current_key_id) = 2 FROM information_schema.innodb_tablespaces_encryption"
        " WHERE name LIKE 'shop/%' AND encryption_scheme = 1",
        only_before_adoption=("log_bin=binlog", "encrypt_binlog=ON"),
    ),
    "compressed": Case(
        settings=(
            "plugin_load_add=provider_lz4",
            "provider_lz4=force_plus_permanent",
            "innodb_compression_algorithm=lz4",
            "innodb_compression_default=ON",
            "loose_innodb_page_size=8k",
            "innodb_data_file_path=ibdata1:12M;ibdata2:4M:autoextend",
            "innodb_checksum_algorithm=strict_full_crc32",
            "aria_block_size=8k",
            "log_bin_compress=ON",
            "log_bin_compress_min_len=10",
            "binlog_checksum=NONE",
            "binlog_row_image=MINIMAL",
            "binlog_alter_two_phase=ON",
        ),
        tables=("", "ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=4 PAGE_COMPRESSED=0"),
        evidence=f"SELECT COUNT(*) > 0 FROM {_SPACES} WHERE name LIKE '%/t0%' AND flag & 224 = 64",  # 64: lz4.
    ),
    "old": Case(
        settings=(
            "innodb_page_size=4k",
            "innodb_file_per_table=OFF",
            "innodb_default_row_format=redundant",
            "innodb_strict_mode=OFF",
            "innodb_checksum_algorithm=crc32",
            "innodb_ft_min_token_size=1",
            "ft_min_word_len=1",
            "max_heap_table_size=32M",
            "character_set_server=latin2",
            "collation_server=latin2_czech_cs",
            "default_time_zone=+05:30",
            "old_mode=ZERO_DATE_TIME_CAST",
            "mysql56_temporal_format=OFF",
            "log_bin_trust_function_creators=OFF",
            "enforce_storage_engine=none",
        ),
        tables=("", "ROW_FORMAT=FIXED", "ENGINE=MyISAM"),
        evidence="SELECT COUNT(*) > 0 FROM information_schema.innodb_sys_tables"
        " WHERE name LIKE '%/t0%' AND space = 0 AND row_format = 'Redundant'",
    ),
}
