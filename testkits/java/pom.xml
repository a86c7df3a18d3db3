<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.gregorbroker</groupId>
  <artifactId>gregor-test</artifactId>
  <version>0.0.0</version>
  <name>${project.artifactId}</name>
  <description>A real Kafka cluster for tests, with faults, and without Docker</description>
  <url>https://github.com/gregorbroker/gregor</url>
  <scm>
    <url>https://github.com/gregorbroker/gregor</url>
    <connection>scm:git:https://github.com/gregorbroker/gregor.git</connection>
  </scm>
  <developers>
    <developer><name>The maintainers of gregor</name><url>https://github.com/gregorbroker</url></developer>
  </developers>
  <licenses>
    <license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0</url></license>
  </licenses>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>6.1.3</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <compilerArgs><arg>-Xlint:all</arg><arg>-Xdoclint:all,-missing</arg><arg>-Werror</arg></compilerArgs>
        </configuration>
      </plugin>
    </plugins>
  </build>
  <!-- deploy/packages/testkits adds the profiles with the programs here. -->
</project>
