"""Three assignments for students; README.md describes them. Their tests fail until they are solved."""
