jobId: release-web
description: Build a version and release it, machine by machine
params:
  version: {pattern: '[0-9]+\.[0-9]+\.[0-9]+', description: 'The version, like 1.4.2'}
workflow:
  tasks:
    build:
      content: |
        echo "built shop-$PARAM_VERSION.tar.gz"
        printf '{"package": "shop-%s.tar.gz"}' "$PARAM_VERSION" > "$TASK_RETURN"
      returns: json
    deploy:
      job: release-machine
      params: {package: {task: build, at: /package}}
      onEach: true
      labels: {role: web}
      atOnce: [1, "25%"]
      stopAfter: 1
      approval: true
    rollback:
      content: echo "$DTS_AGENT serves its previous version again"
      when: failure
      undoes: deploy
      onEach: {reached: deploy}
      atOnce: "25%"
---
jobId: release-machine
description: The steps of release-web for one machine
params:
  package: {type: text}
workflow:
  tasks:
    drain:
      # To run it on your load balancer, add `labels: {role: balancer}`.
      content: echo "${TASK_MACHINE:?start release-web instead} gets no more requests"
    install:
      needs: drain
      content: echo "installed $PARAM_PACKAGE on $DTS_AGENT"
    check:
      needs: install
      content: |
        if [ -e "/tmp/broken-$TASK_MACHINE" ]; then echo "$TASK_MACHINE does not answer"; exit 1; fi
        echo "$TASK_MACHINE is healthy, and gets requests again"
