# The image `app`, from the files that ./build-images collects. That script does not need this file.
FROM scratch
COPY target/app /
ENTRYPOINT ["/entrypoint"]
