"""Quorum device adapters: block devices, iSCSI LUNs, files on shared storage, and the file share witness."""

from clussvc.quorum.devices.discovery import DeviceFacts, candidates, examine
from clussvc.quorum.devices.factory import device_opener, names_quorum_type, open_device
from clussvc.quorum.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.quorum.devices.file_share_witness import prepare as prepare_witness
from clussvc.quorum.devices.shared_file import create_file

__all__ = [
    "DeviceFacts",
    "FileShareWitness",
    "WitnessWriter",
    "candidates",
    "create_file",
    "device_opener",
    "examine",
    "names_quorum_type",
    "open_device",
    "prepare_witness",
]
