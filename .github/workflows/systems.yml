# Runs the README's two commands every week on other systems than Debian 12, because their compilers and
# libraries change without any change to larder. Each job begins with only git and sudo.
name: systems

on:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  readme:
    name: ${{ matrix.image }}
    strategy:
      fail-fast: false
      matrix:
        image: ["ubuntu:26.04", "debian:13", "debian:unstable"]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: ${{ matrix.image }}
      # test.yml explains these options, and the preparation of the container.
      options: --privileged --init --shm-size 10g
      volumes: [/tmp, /var/tmp]
    steps:
      - name: Install git and sudo
        run: |
          apt-get update
          apt-get install -y --no-install-recommends git ca-certificates sudo
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Prepare the container and its user
        run: |
          mount -o remount,bind,exec /dev/shm
          chmod 1777 /tmp /var/tmp
          # One job keeps Ubuntu's restriction of user namespaces, as its users do.
          if ! grep -q Ubuntu /etc/os-release; then
            echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          fi

          useradd --create-home newcomer
          echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/newcomer
          cp -r . /home/newcomer/larder
          chown -R newcomer: /home/newcomer/larder
      - name: Start a store, and use it
        run: |
          su - newcomer -c 'WERROR=1 larder/tools/start.sh --setup-only'
          su - newcomer -c 'timeout 30 larder/tools/start.sh' &
          curl -fsSL --retry 20 --retry-delay 1 --retry-all-errors -X PUT -d hello localhost:3000/greeting
          test "$(curl -fsSL localhost:3000/greeting)" = hello
          wait
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the tests' Python, which the first command must not need
        run: |
          micromamba create --yes --prefix /opt/python --override-channels --channel conda-forge \
            "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3 /usr/local/bin/python3
      - run: su - newcomer -c 'WERROR=1 larder/tools/test.sh'
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          path: /home/newcomer/larder/build/logs
