"""The keywords that the translation does not read: those that are irrelevant, and advice for the others."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import Final

from cluster_cli.importers.keepalived.plan import Plan
from cluster_cli.importers.keepalived.syntax import Statement

IRRELEVANT: Final = {
    "": "child_wait_time garp_group instance linkbeat_* use_pid_dir SSL virtual_server_group",
    "global_defs": """
        router_id script_user enable_script_security dynamic_interfaces default_interface include_check
        notification_email_from smtp_server smtp_helo_name smtp_connect_timeout no_email_faults
        vrrp_version vrrp_mcast_group[46] vrrp_garp_* vrrp_gna_interval vrrp_min_garp vrrp_down_timer_adverts
        vrrp_*_advert vrrp_check_unicast_src vrrp_skip_check_adv_addr v3_checksum_as_v2 log_unknown_vrids
        disable_local_igmp vrrp_iptables vrrp_ipsets nftables* vmac_*prefix lvs_id
        *process_name process_names *_priority min_auto_priority_delay *_no_swap *_cpu_affinity *_rlimit_rt*
        *_rcv_bufs* vrrp_rx_bufs_* reload_* *_dump_file json_version random_seed config_save_dir tmp_config_directory
    """,
    "vrrp_instance": """
        virtual_router_id advert_int authentication auth_hmac version native_ipv6 debug accept promote_secondaries
        unicast_peer unicast_src_ip unicast_ttl mcast_src_ip mcast_dst_ip check_unicast_src old_unicast_checksum
        v3_checksum_as_v2 skip_check_adv_addr garp_* down_timer_adverts *_prio_*_advert kernel_rx_buf_size
        linkbeat_use_polling no_virtual_ipaddress
    """,
}
"""For each block, patterns of the keywords that tune the VRRP protocol or the keepalived process, or that only serve
another keyword which is reported.
"""

ADVICE: Final = {
    "include": "no file matches; run the import on the machine that has the included files",
    "~SEQ ~LST": "repetitions are not expanded; write the lines out",
    "virtual_routes": "add an OCF Agent resource with ocf:heartbeat:Route to the group for each route",
    "virtual_rules": "add a Generic Script resource that sets the rules",
    "static_* track_group": "move this to the network configuration of each node",
    "use_vmac* vmac_* use_ipvlan": "addresses use the MAC address of their node, and move by gratuitous ARP",
    "notification_email smtp_alert*": "for e-mail, see 'cluster notification --help'",
    "enable_snmp* enable_traps snmp_* enable_dbus dbus_* *notify_fifo*": "use the cluster's events or metrics",
    "*track_file": "use a Health Check with a command that tests the file",
    "track_bfd bfd_instance": "there is no BFD; a Health Check can ping the neighbour",
    "no_accept vrrp_strict strict_mode": "no firewall rules are added, so the owner accepts packets for its addresses",
    "dont_track_primary": "an address always fails with the link of its interface",
    "notify_fault": "all checks are weighted, so any failure runs the script for BACKUP instead",
    "lvs_*": "the cluster does not manage IPVS",
}


def report_unread(block: Statement, plan: Plan) -> None:
    """Report the statements and arguments in a block that are neither read nor irrelevant."""
    for each in block.children:
        if each.is_read or (each.keyword, block.keyword) == ("global_defs", ""):
            if each.arguments_read < len(each.arguments):
                problem = "has more words than it takes; quote a command, and write one statement on each line"
                plan.report(each.where, f"{each.keyword} {problem}")
            report_unread(each, plan)
        elif not _matches(each.keyword, IRRELEVANT.get(block.keyword, "")):
            unknown = f"unknown or unsupported {f'in {block.keyword}' if block.keyword else 'at the top level'}"
            advice = next((text for patterns, text in ADVICE.items() if _matches(each.keyword, patterns)), unknown)
            plan.report(each.where, f"{each.keyword}: {advice}")


def _matches(keyword: str, patterns: str) -> bool:
    return any(fnmatchcase(keyword, each) for each in patterns.split())
