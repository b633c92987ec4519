# Runs the applications on what a fresh installation uses: Docker's current engine and the public images. Both change
# without a commit here, so releases do not wait for this workflow.
name: Current engine and public images

on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  apps:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # ci.yml says what the container needs.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --cgroupns host
      volumes: [/tmp, /var/tmp, /var/lib/miniswarm-lab, "/lib/modules:/lib/modules:ro"]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the setup builds the latest release
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update -q && apt-get install -q -y --no-install-recommends skopeo
      - name: Download Docker's current engine, with its containerd and runc
        shell: bash
        run: |
          url=https://download.docker.com/linux/static/stable/$(uname -m)
          archive=$(curl -fsS --retry 3 "$url/" | grep -oE 'docker-[0-9]+\.[0-9]+\.[0-9]+\.tgz' | sort -V | tail -n 1)
          curl -fsS --retry 3 -o /tmp/docker.tgz "$url/$archive"
          tar -xzf /tmp/docker.tgz --no-same-owner -C /opt
          /opt/docker/dockerd --version
      - run: make apps ENGINE=/opt/docker PUBLIC_IMAGES=1
      - if: failure()
        run: cat out/apps.log
