# Builds a release from its tag, and publishes it. CONTRIBUTING.md names the variables and secrets.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Let the kernel run arm64 programs
        run: sudo apt-get update && sudo apt-get install --yes qemu-user-static
      # Packages need the C library and the engines of the oldest Debian that they are for.
      - name: Build on Debian
        run: |
          docker run --rm --privileged --env BUILDAH_ISOLATION=chroot --volume /var/lib/containers \
            --volume "$PWD:/source" --workdir /source rust:1.100-bookworm sh -ec '
              mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
              git config --global safe.directory /source
              rustup target add aarch64-unknown-linux-gnu
              make release'
      - name: Try the wheel
        run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install pytest boto3 target/releases/*/*_x86_64.whl
          "$RUNNER_TEMP/venv/bin/pytest" examples/testing/test_with_wheel.py
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/releases
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          cd "${GITHUB_REF_NAME#v}"
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --notes-file NOTES.md ./*
      - name: Publish one image for both processors
        if: vars.IMAGE != ''
        env:
          IMAGE: ${{ vars.IMAGE }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
        run: |
          version=${GITHUB_REF_NAME#v}
          printenv REGISTRY_TOKEN | docker login --username "$REGISTRY_USER" --password-stdin "${IMAGE%%/*}"
          for architecture in amd64 arm64; do
            docker load --input "$version/quorate-$version-image-$architecture.tar.gz"
            docker tag "quorate:$version" "$IMAGE:$version-$architecture"
            docker push "$IMAGE:$version-$architecture"
          done
          docker buildx imagetools create --tag "$IMAGE:$version" "$IMAGE:$version-amd64" "$IMAGE:$version-arm64"
      - name: Publish the wheels
        if: vars.WHEEL_INDEX != ''
        env:
          TWINE_REPOSITORY_URL: ${{ vars.WHEEL_INDEX }}
          TWINE_USERNAME: __token__
          TWINE_PASSWORD: ${{ secrets.WHEEL_INDEX_TOKEN }}
        run: pipx run twine upload --non-interactive ./*/*.whl
