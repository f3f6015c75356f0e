# Tests every change. A tag vVERSION also publishes the wheel and the image: see docs/contributing/releases.md.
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
    timeout-minutes: 90
    # The runner's own user is not root, and the tests of drivers, mounts and networks need root.
    # Debian 12 also has the oldest supported Prometheus and Alertmanager. `--init` reaps orphaned tasks.
    container:
      image: python:3.15-slim-bookworm
      options: --privileged --cgroupns=host --init
    env:
      LANG: C.UTF-8
    steps:
      # Without git, the checkout has no history.
      - name: Install programs
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl gcc git iproute2 iptables libc6-dev make \
            netcat-openbsd openssl procps python3
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests run the last release
          persist-credentials: false
      # `make test` fetches Nomad and Consul with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run

  wheel:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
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
      - uses: actions/upload-artifact@v6
        with:
          name: wheel
          path: dist/*.whl
          if-no-files-found: error

  image:
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
      packages: write
    env:
      REGISTRY: ${{ vars.IMAGE_REGISTRY }}
    steps:
      - name: Name the image after the repository
        run: |
          if [ -z "$REGISTRY" ]; then
            echo "::error::The repository variable IMAGE_REGISTRY is not set. Set it to the host of GitHub's container" \
              "registry under Settings > Secrets and variables > Actions > Variables, and run this job again."
            exit 1
          fi
          echo "IMAGE=$REGISTRY/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
        with:
          platforms: arm64
      - uses: docker/setup-buildx-action@v4
      - name: Build and start the image for each platform
        run: |
          for platform in linux/amd64 linux/arm64; do
            docker buildx build --platform "$platform" --tag outrider:trial --file compose/Dockerfile --load .
            docker run --rm --platform "$platform" outrider:trial serve --help
          done
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          printenv TOKEN | docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin
          docker buildx build --platform linux/amd64,linux/arm64 --tag "$IMAGE" --file compose/Dockerfile --push \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .

  # The only job that may write to the repository. It runs none of the repository's code.
  release:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: wheel
      - name: Attach the wheel to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release upload "$GITHUB_REF_NAME" ./*.whl --clobber
          else
            changelog=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
            gh release create "$GITHUB_REF_NAME" ./*.whl --verify-tag --notes "See the [changelog]($changelog)."
          fi
