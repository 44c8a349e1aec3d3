argument_specs:
  main:
    short_description: Install clussvc, form a cluster and add nodes
    options:
      clussvc_cluster: {description: The cluster's name., type: str, required: true}
      clussvc_group: {description: The inventory group of all nodes of this cluster., type: str, default: clussvc}
      clussvc_package_file: {description: A .deb or RPM file on the control machine., type: str}
      clussvc_package:
        description: The repository package to install if there is no file. If it is empty too, nothing is installed.
        type: str
        default: clussvc
      clussvc_package_state: {description: The state of that package., choices: [present, latest], default: present}
      clussvc_node: {description: The name of a new node. The default is the short host name., type: str}
      clussvc_addresses:
        description: The addresses of a new node, one for each network. The default is that of the default IPv4 route.
        type: list
        elements: str
      clussvc_port: {description: The port of a new node., type: int, default: 3343}
      clussvc_quorum: {description: The quorum of a new cluster., type: str, default: majority}
      clussvc_timing_profile: {description: The timing profile of a new cluster., type: str, default: auto}
      clussvc_timeout: {description: Seconds to wait for quorum., type: int, default: 120}
      clussvc_force: {description: Allow a package file to downgrade clussvc., type: bool, default: false}
