#!/bin/sh
# Starts Echo.java. As in a distribution that Gradle builds, this script belongs in `bin`, and the archive in `lib`.
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -Xmx256M -jar "$(dirname "$0")/../lib/echo.jar"
