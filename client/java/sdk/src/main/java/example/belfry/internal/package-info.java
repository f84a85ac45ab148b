/** This package and those below it are no part of the API, and change without notice. */
package example.belfry.internal;
