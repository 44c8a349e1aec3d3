"""Network types: virtual IP addresses, network names (DNS), DHCP and BGP."""
