<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>example.belfry</groupId>
    <artifactId>belfry-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>belfry-spring-boot-starter-shaded</artifactId>

  <name>Belfry Spring Boot starter, shaded</name>
  <description>The starter and the SDK in one jar, with private copies of gRPC and protobuf.</description>

  <dependencies>
    <!-- The jar contains it. Being optional, it brings no gRPC to the application. -->
    <dependency>
      <groupId>${project.groupId}</groupId>
      <artifactId>belfry-spring-boot-starter</artifactId>
      <version>${project.version}</version>
      <optional>true</optional>
    </dependency>
    <!-- gRPC brings protobuf 3, whose use of sun.misc.Unsafe makes the JVM print a warning. -->
    <dependency>
      <groupId>com.google.protobuf</groupId>
      <artifactId>protobuf-java</artifactId>
      <version>4.37.1</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter</artifactId>
      <version>${spring-boot.version}</version>
      <scope>provided</scope>
    </dependency>

    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-test</artifactId>
      <version>${spring-boot.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration>
          <!-- Otherwise a second build shades the jar of the first, and keeps its old classes. -->
          <forceCreation>true</forceCreation>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId>
        <version>3.6.2</version>
        <executions>
          <execution>
            <goals>
              <goal>shade</goal>
            </goals>
            <configuration>
              <createDependencyReducedPom>false</createDependencyReducedPom>
              <artifactSet>
                <includes>${project.groupId},io.grpc,io.perfmark,com.google.protobuf,com.google.api.grpc,com.google.guava,com.google.code.gson</includes>
              </artifactSet>
              <relocations>
                <relocation>
                  <pattern>io.grpc.</pattern>
                  <shadedPattern>example.belfry.shaded.io.grpc.</shadedPattern>
                </relocation>
                <relocation>
                  <pattern>io.perfmark.</pattern>
                  <shadedPattern>example.belfry.shaded.io.perfmark.</shadedPattern>
                </relocation>
                <relocation>
                  <pattern>com.google.</pattern>
                  <shadedPattern>example.belfry.shaded.com.google.</shadedPattern>
                </relocation>
              </relocations>
              <filters>
                <filter>
                  <artifact>*:*</artifact>
                  <!-- The SDK uses the sockets and the TLS of the JDK, and no native library.
                       With the classes for epoll, gRPC would try to load one, and the JVM would print a warning. -->
                  <excludes>**/*.proto,**/channel/epoll/**,META-INF/native*/**,META-INF/versions/**,META-INF/proguard/**,META-INF/*.properties,META-INF/MANIFEST.MF,META-INF/services/reactor.*</excludes>
                </filter>
              </filters>
              <transformers>
                <transformer implementation="org.apache.maven.plugins.shade.resource.ServicesResourceTransformer"/>
              </transformers>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <execution>
            <phase>pre-integration-test</phase>
            <goals>
              <goal>copy</goal>
            </goals>
            <configuration>
              <skip>${skipTests}</skip>
              <outputDirectory>${project.build.directory}/old-libraries</outputDirectory>
              <artifactItems>
                <artifactItem><groupId>io.grpc</groupId><artifactId>grpc-api</artifactId><version>1.68.1</version></artifactItem>
                <artifactItem><groupId>io.grpc</groupId><artifactId>grpc-core</artifactId><version>1.68.1</version></artifactItem>
                <artifactItem><groupId>com.google.protobuf</groupId><artifactId>protobuf-java</artifactId><version>3.19.4</version></artifactItem>
                <artifactItem><groupId>net.javacrumbs.shedlock</groupId><artifactId>shedlock-core</artifactId><version>4.48.0</version></artifactItem>
                <artifactItem><groupId>net.javacrumbs.shedlock</groupId><artifactId>shedlock-spring</artifactId><version>4.48.0</version></artifactItem>
              </artifactItems>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <executions>
          <!-- This test of the starter needs the finished jar. -->
          <execution>
            <phase>integration-test</phase>
            <goals>
              <goal>test</goal>
            </goals>
            <configuration>
              <testClassesDirectory>../spring-boot-starter/target/test-classes</testClassesDirectory>
              <test>LibrariesTest</test>
              <argLine>-XX:TieredStopAtLevel=1</argLine>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
