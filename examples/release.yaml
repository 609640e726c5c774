jobId: release
description: Unpack a version on all web machines, then switch them to it one by one
oneAtATime: true
params:
  version: {type: text, pattern: '[0-9]+\.[0-9]+\.[0-9]+', description: 'The version to install, like 1.4.2'}
x-web: &web
  onEach: true
  labels: {role: web}
  env: {DOWNLOADS: 'https://downloads.example.com/shop', APP: /srv/shop}
  limits: {release: 1}
  timeout: 10m
workflow:
  tasks:
    unpack:
      <<: *web
      content: |
        if [ ! -d "$APP/$PARAM_VERSION" ]; then
          curl --fail --silent --show-error --output shop.tar.gz "$DOWNLOADS/shop-$PARAM_VERSION.tar.gz"
          mkdir -p "$APP/$TASK_ID"
          tar -xzf shop.tar.gz -C "$APP/$TASK_ID"
          mv -T "$APP/$TASK_ID" "$APP/$PARAM_VERSION"
        fi
        echo "$DTS_AGENT has $PARAM_VERSION"
    # No machine switches unless all of them have the version.
    switch:
      <<: *web
      needs: [unpack]
      content: |
        ln -sfn "$PARAM_VERSION" "$APP/next"
        mv -T "$APP/next" "$APP/current"
        "$APP/current/restart"
        echo "$DTS_AGENT runs $PARAM_VERSION"
