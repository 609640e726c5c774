"""The field `notify`. Every stage stores it; the task-managers of stages 4 and 5 send the messages."""
