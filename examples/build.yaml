jobId: build
description: Build each commit that is pushed to main
params:
  commit: {pattern: '[0-9a-f]{7,64}', description: The commit's hash}
  pusher: {default: somebody}
hook:
  secret: build-hook
  events: [push]
  only: {/ref: refs/heads/main}
  params: {commit: /after, pusher: /pusher/name}
task:
  # Replace this line with your own steps, like: git fetch && git checkout "$PARAM_COMMIT" && make
  content: echo "building $PARAM_COMMIT for $PARAM_PUSHER"
  limits: {build: 1}
