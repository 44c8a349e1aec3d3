"""A resource script whose service is a child process."""

PROCESSES = {}


def online(resource):
    PROCESSES[resource.name] = resource.start_process(["/bin/sleep", "infinity"])


def offline(resource):
    terminate(resource)


def terminate(resource):
    PROCESSES.pop(resource.name, None)


def looks_alive(resource):
    return resource.name in PROCESSES


def is_alive(resource):
    return looks_alive(resource)
