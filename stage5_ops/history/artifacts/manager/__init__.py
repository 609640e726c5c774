"""The task-manager's side of artifacts: it stores and reads them, and checks which agent asks."""
