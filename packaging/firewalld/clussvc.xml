<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>clussvc</short>
  <description>Failover cluster manager with its default ports: heartbeats and connections between nodes (3343), remote administration (3344) and the web console (3345). The ports of clustered applications are not included.</description>
  <port protocol="udp" port="3343"/>
  <port protocol="tcp" port="3343"/>
  <port protocol="tcp" port="3344"/>
  <port protocol="tcp" port="3345"/>
</service>
