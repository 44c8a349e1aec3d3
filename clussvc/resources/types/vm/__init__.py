"""The Virtual Machine type (QEMU/KVM), with live migration."""
