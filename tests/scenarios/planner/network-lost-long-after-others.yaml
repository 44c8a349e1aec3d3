why: Failovers that used up the threshold an hour ago do not prevent a move after a network failure.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, threshold: 1, failed_over_h_ago: [1], resources: {IP: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC]
plan:
  - move WEB NODE1 -> NODE2 (a client network failed)
because:
  - NODE1 has lost PUBLIC (the link eth1 is down); NODE2 is the next node that can take it
then: {WEB: NODE2}
