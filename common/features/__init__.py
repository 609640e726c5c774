"""One folder for each feature, with its model, its store and its operations. common/README.md lists them."""
