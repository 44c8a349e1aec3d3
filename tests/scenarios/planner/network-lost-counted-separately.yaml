why: A network failure does not count as a failure of the group, which may still fail over immediately.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, threshold: 1, resources: {IP: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC, everything settles, IP fails]
plan:
  - move WEB NODE2 -> NODE3 (a resource failed)
because:
  - IP failed; NODE3 is the only other node that can take it; NODE1 has lost PUBLIC (the link eth1 is down)
then: {WEB: NODE3}
