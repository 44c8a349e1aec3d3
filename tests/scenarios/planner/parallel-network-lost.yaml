why: The instance on a node whose client network has failed goes to the spare. The other instance stays.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {ADDRESS: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC]
plan:
  - move WEB#1 NODE1 -> NODE3 (a client network failed)
because:
  - NODE1 has lost PUBLIC (the link eth1 is down); NODE3 is the only other node that can take it; NODE2 already has an instance of WEB
then: {WEB#1: NODE3, WEB#2: NODE2}
