why: A primary does not wait on a node whose replica a constraint keeps from starting.
nodes: 2
groups:
  DISK: NODE2
  REPLICAS: {parallel: 0, at: [NODE1, NODE2]}
  MAIN: {owner: NODE1, wanted: false, resources: {lead: {promotes: replicas, wanted: false, state: Offline}}}
event: [REPLICAS gets FirmLocalDependencies DISK, MAIN is started]
steps:
- REPLICAS gets FirmLocalDependencies DISK:
  - stop REPLICAS#1 on NODE1, because it depends on DISK, which does not run on NODE1
- MAIN is started:
  - start MAIN on NODE2
then:
  DISK: NODE2
  MAIN: NODE2
  REPLICAS#1: blocked, because it must run together with DISK, which is on NODE2; NODE2 already has an instance of REPLICAS
  REPLICAS#2: NODE2
