# Tests every change. A tag vVERSION also builds the wheel and the image, and attaches both to the run.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The runner's own user is not root, and the tests of drivers, mounts and networks need root.
    # Debian 12 also has the oldest supported Python, Prometheus and Alertmanager. `--init` reaps orphaned tasks.
    container:
      image: debian:12
      options: --privileged --cgroupns=host --init
    env:
      LANG: C.UTF-8
    steps:
      # Without git, the checkout has no history.
      - name: Install programs
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl gcc git iproute2 iptables libc6-dev make \
            netcat-openbsd openssl procps python3 python3-venv
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests run earlier releases
          persist-credentials: false
      # `make test` fetches Nomad and Consul with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run

  build:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the wheel, and compare its version with the tag
        run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          PATH=$RUNNER_TEMP/venv/bin:$PATH
          pip install --require-hashes --requirement compose/requirements/build.lock
          pip wheel --no-deps --no-build-isolation --wheel-dir dist .
          pip install dist/*.whl
          found=$(outrider --version)
          if [ "$found" != "Outrider $GITHUB_REF_NAME" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the wheel is $found. Change the version in pyproject.toml."
            exit 1
          fi
      - name: Build the image
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build --tag "outrider:$version" --file compose/Dockerfile .
          docker run --rm "outrider:$version" --version
          docker save --output "dist/outrider-$version-image.tar" "outrider:$version"
      - uses: actions/upload-artifact@v4
        with:
          name: outrider-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error
