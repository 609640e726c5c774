name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  static:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: &debian
      image: debian:12
      # The tests create namespaces, mounts and control groups, and need a process 1 that collects orphans.
      options: --privileged --init --cgroupns host --shm-size 1g
    env:
      JOB: static
    steps: &steps
      - name: Install what the next two steps need
        run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades take earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Allow user namespaces, which Ubuntu's kernel restricts
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - name: Run the checks
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run "$JOB" ${SLICE:+"$SLICE"}

  quick:
    needs: static
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: *debian
    env:
      JOB: quick
    steps: *steps

  long:
    needs: static
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container: *debian
    env:
      JOB: long
    steps: *steps

  slice:
    needs: static
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        slice: [1, 2, 3, 4, 5, 6]
    container: *debian
    env:
      JOB: slice
      SLICE: ${{ matrix.slice }}
    steps: *steps

  newest:
    if: github.event_name == 'schedule'
    needs: static
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: *debian
    env:
      JOB: newest
    steps: *steps
