why: Any one instance satisfies a dependency on any node.
nodes: 2
groups:
  APP: NODE1
  DNS: {parallel: 0, at: [NODE1, NODE2]}
set:
  APP: {FirmDependencies: DNS}
event: [dns#1 is down, dns#2 is down, dns#2 recovers]
steps:
- dns#1 is down:
  - stop DNS#1 on NODE1
- dns#2 is down:
  - stop DNS#2 on NODE2
  - stop APP on NODE1, because it depends on DNS, which has failed
- dns#2 recovers:
  - start DNS#2 on NODE2
  - start APP on NODE1
then:
  APP: NODE1
  DNS#1: down
  DNS#2: NODE2
