jobId: deploy
description: Build a version, and put it into production once a second person has approved that
params:
  version: {type: text, pattern: '[0-9]+\.[0-9]+\.[0-9]+', description: 'The version to deploy, like 1.4.2'}
workflow:
  tasks:
    # Replace the two commands with your own.
    build:
      content: echo "built $PARAM_VERSION"
    production:
      needs: [build]
      approval: {role: operator, within: 4h}
      content: echo "deployed $PARAM_VERSION"
