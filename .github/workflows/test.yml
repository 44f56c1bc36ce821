# Runs the first tier and the full suite in parallel jobs. The soak, sdks and release workflows call this
# one, so that they share its setup.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      soak:
        description: Run `make soak` instead of the tests.
        type: boolean
        default: false
      sdks:
        description: Run only the tests with AWS's SDKs.
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  # In a called workflow, github.workflow names the caller, so a push does not cancel a soak.
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        # Each entry has the arguments of one run of tools/test.sh. test_verdicts checks that no step is missing.
        steps: >-
          ${{ fromJSON(inputs.soak && '["soak"]' || inputs.sdks && '["sdks"]' || '[
            "quick-unit model quick-cluster quick-clients quick-faults",
            "format includes scripts pages lists tidy",
            "unit tsan-unit fuzz",
            "cluster --part 1/6",
            "cluster --part 2/6",
            "cluster --part 3/6",
            "cluster --part 4/6",
            "cluster --part 5/6",
            "cluster --part 6/6",
            "cluster-installed tsan-cluster cluster-alone",
            "clients",
            "faults",
            "coded-s3 coded-faults"
          ]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.soak && 240 || 30 }}
    container:
      image: debian:12
      # The tests use mounts, loop devices, FUSE and network namespaces. They keep their stores in /dev/shm
      # only while more than 4 GiB is free there. Extended attributes in /dev/shm need Linux 6.6 or later.
      options: --privileged --init --shm-size 10g
      # Tests of disk blocks and the page cache get the runner's file system instead of overlayfs.
      volumes: [/tmp, /var/tmp]
    steps:
      - name: Install git and sysctl
        run: |
          apt-get update
          apt-get install -y --no-install-recommends git ca-certificates procps
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The upgrade tests build earlier commits.
          persist-credentials: false
      - name: Prepare the container
        run: |
          # Docker mounts /dev/shm with noexec, but tests run programs and preload libraries from there.
          mount -o remount,bind,exec /dev/shm
          chmod 1777 /tmp /var/tmp

          # The kernel adds loop devices on demand, but their nodes do not appear in a running container.
          for number in $(seq 0 255); do
            [ -e "/dev/loop$number" ] || mknod -m 660 "/dev/loop$number" b 7 "$number"
          done

          # Docker may disable IPv6, and it lets every user listen on every port. Both make tests skip.
          sysctl -w net.ipv6.conf.lo.disable_ipv6=0 net.ipv4.ip_unprivileged_port_start=1024
          # Ubuntu restricts user namespaces, in which the tests simulate containers.
          sysctl -e -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Go for tools/internal/etcds.sh and the tests' programs
        uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - name: Install micromamba for Python and tools/internal/clients.sh
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the tests' Python, which Debian lacks
        run: |
          micromamba create --yes --prefix /opt/python --override-channels --channel conda-forge \
            "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3 /usr/local/bin/python3
      - name: Install Java for tools/internal/sdks.sh
        if: matrix.steps == 'clients' || inputs.sdks
        uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: "25"
      - name: Install Node.js for tools/internal/clients.sh and tools/internal/sdks.sh
        if: matrix.steps == 'clients' || inputs.sdks
        uses: actions/setup-node@v7
        with:
          node-version: "26"
      - name: Install the newest release of each SDK
        if: matrix.steps == 'clients' || inputs.sdks
        run: |
          apt-get install -y --no-install-recommends maven
          tools/internal/sdks.sh
      - name: Install the clients from npm
        if: matrix.steps == 'clients'
        run: tools/internal/clients.sh full
      - if: ${{ !inputs.soak && !inputs.sdks }}
        run: tools/test.sh ${{ matrix.steps }}
        env:
          # The runner has only version 2 of cgroups. The compiler is clang, and `make coverage` needs GCC.
          EXPECTED_SKIPS: needs the memory cgroup|needs GCC
      - if: inputs.soak
        run: tools/deps.sh test && make soak MINUTES=120
      - if: inputs.sdks
        shell: bash # This sets pipefail.
        run: |
          tools/deps.sh quick
          make -j"$(nproc)" programs
          mkdir -p build/logs
          python3 tests/clients/run.py test_sdks | tee build/logs/sdks.log
          # A test is skipped if its SDK could not be installed, and that must fail the job.
          sed -n 's/^ *skipped //p' build/logs/sdks.log >build/logs/sdks.skips
          tools/internal/list-skips.sh build/logs/sdks.skips
      - if: failure() || cancelled() # A job that times out is cancelled.
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            build/logs
            build/fuzz/crash-*
