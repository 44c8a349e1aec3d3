"""Linux networking: netlink, ARP, IPv6 neighbour discovery and floating addresses."""
