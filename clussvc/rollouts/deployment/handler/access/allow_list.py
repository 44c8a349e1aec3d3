"""What a deploy token may change. Every other type and property is denied, including those of later releases.

Before you add a property, make sure that root neither runs, loads nor opens what it names, and that it cannot displace
another group.
"""

from __future__ import annotations

from typing import Final

CONTAINER: Final = "Container"

OF_GROUP: Final = (
    *("Description", "PersistentState", "MinHealthyTime", "MaxInstances", "FailoverThreshold", "FailoverPeriod"),
    *("AutoFailbackType", "FailbackDelay", "FailbackWindowStart", "FailbackWindowEnd"),
)
OF_RESOURCE: Final = (
    *("Description", "PersistentState", "Enabled", "Dependencies", "PendingTimeout", "SecretProperties"),
    *("LooksAlivePollInterval", "IsAlivePollInterval"),
    *("RestartAction", "RestartThreshold", "RestartPeriod", "RetryPeriodOnFailure"),
)
_OF_PROGRAM: Final = (
    *("CommandLine", "Environment", "SecretEnvironment", "ConfigFiles", "SecretConfigFiles"),
    *("PrepareCommand", "ReleaseCommand", "ReleaseRepeatable", "HookTimeout"),
    *("StopSignal", "StopTimeout", "MemoryLimit", "CpuLimit", "OpenFilesLimit"),
)
_OF_SERVER: Final = (
    *("ReadinessCheck", "LivenessCheck", "CheckInterval", "CheckTimeout", "CheckFailures", "CheckHeaders"),
    *("CheckStatus", "StartTimeout", "ReloadSignal"),
)
_ON_HOST: Final = ("CurrentDirectory", "UserDirectory")

PARAMETERS: Final = {
    "Generic Application": (*_OF_PROGRAM, *_OF_SERVER, *_ON_HOST, "UseNetworkName"),
    "Scheduled Task": (*_OF_PROGRAM, *_ON_HOST, "Schedule", "TimeZone", "IfMissed", "IfInterrupted", "TimeLimit"),
    CONTAINER: (*_OF_PROGRAM, *_OF_SERVER, "Image", "Port", "HealthCommand"),
}
"""The private properties by type. :mod:`.programs` also limits the values of files, directories and images."""
