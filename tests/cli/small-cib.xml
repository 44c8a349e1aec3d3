<cib><configuration>
  <resources>
    <group id="web">
      <primitive id="web_ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="a"><nvpair id="b" name="ip" value="192.0.2.10"/></instance_attributes>
      </primitive>
      <primitive id="web_server" class="systemd" type="nginx"/>
    </group>
    <primitive id="power" class="stonith" type="fence_apc"/>
  </resources>
  <constraints><rsc_location id="l" rsc="web" node="NODE2" score="50"/></constraints>
</configuration></cib>
