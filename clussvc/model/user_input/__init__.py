"""What users type and supply: settings, units, names, Unicode text, command lines and configuration files."""
