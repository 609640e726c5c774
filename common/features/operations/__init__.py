"""How features and plug-ins declare their operations, and how the arguments are sent."""
