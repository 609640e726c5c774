"""Three assignments for students; docs/homework.md describes them. Their tests fail until they are solved."""
