// Package jmx does the work of Prometheus' JMX exporter without a JVM. It finds the option that loads the exporter as a
// Java agent, reads its rule file, and turns beans into series as the exporter does.
//
// The package knows no bean of Kafka. Package monitor supplies the beans, and serves the page.
package jmx
