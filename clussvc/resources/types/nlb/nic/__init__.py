"""Network interface (NIC) adapters of an NLB host: addresses, kernel settings, ARP responder and heartbeat socket."""
