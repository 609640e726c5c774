"""The parts of the form and the editor for jobs."""
