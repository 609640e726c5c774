"""Values between the steps of a workflow, and the steps that the server runs itself."""
