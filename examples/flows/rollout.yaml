jobId: rollout
description: Install a version on the chosen web machines, two at a time, and stop at the first failure
oneAtATime: true
params:
  version: {type: text, pattern: '[0-9]+\.[0-9]+\.[0-9]+', description: 'The version to install, like 1.4.2'}
  hosts: {type: list, of: agent, labels: {role: web}, title: Machines}
workflow:
  tasks:
    build:
      # Replace it with your build.
      content: |
        printf '{"tag": "shop-%s"}' "$PARAM_VERSION" > "$TASK_RETURN"
      returns: json
    install:
      content: /srv/shop/install "$PARAM_TAG"
      params: {tag: {task: build, at: /tag}}
      onEach: {from: hosts}
      atOnce: 2
      stopAfter: 1
    announce:
      needs: [install]
      content: [echo, released, {from: version}]
